package ui

import (
	"fmt"
	"strings"

	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
)

// InternalError prints the value of a panic as an error, followed by a hint that has the stack on lines of its own.
func (u *Printer) InternalError(value any, stack []byte) {
	// A panic that was passed on from another goroutine has that goroutine's stack after its first line.
	cause, stacks, _ := strings.Cut(fmt.Sprintf("%v\n%s", value, stack), "\n")
	const hint = "please report it with this stack trace:"
	if u.JSON || u.Quiet {
		u.Fail("", "internal error: "+cause, hint+"\n"+stacks)
		return
	}
	u.Fail("", "internal error: "+cause, hint)
	var trace strings.Builder
	for line := range strings.Lines(secret.Hide(stacks, u.Args...)) {
		line = strings.ReplaceAll(strings.TrimSuffix(line, "\n"), "\t", "    ")
		trace.WriteString(text.Safe(line) + "\n")
	}
	u.write(trace.String()) // in one piece, because a long stack would overflow the queue
}
