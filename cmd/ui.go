package cmd

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
)

// ui prints every message to stderr. A message is one line, such as "dlock: error: LOCK: cause", and may be
// followed by "dlock: hint: command to type next". Control characters are escaped.
//
// A successful run prints nothing without a terminal, because cron mails every byte. Progress, advice and
// hints appear only on a terminal or with --verbose. The log of a CI job also shows waits and skips. Failures always
// appear, and so does a warning that the command is about to be stopped.
type ui struct {
	out      io.Writer
	terminal bool // out is a terminal
	ci       bool // out is the log of a CI job
	quiet    bool
	verbose  bool
	json     bool
	args     []string // the command line, to hide its secrets in messages

	mu      sync.Mutex
	await   func()        // see printAfter; may be nil
	queue   chan message  // to the goroutine that prints; nil until the first message
	printed chan struct{} // closed when that goroutine has ended
}

// message is a line that waits to be printed.
type message struct {
	line  string
	await func() // may be nil
}

// printAfter delays all further messages until await returns, which is when writing to a closed stderr can no longer kill
// dlock.
func (u *ui) printAfter(await func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.await = await
}

// fail prints an error, even with --quiet.
func (u *ui) fail(lock, msg, hint string) {
	u.print("error", lock, msg)
	u.followUp(hint)
}

// followUp prints the hint for an error or warning, except with --quiet.
func (u *ui) followUp(hint string) {
	if hint != "" && !u.quiet {
		u.print("hint", "", hint)
	}
}

// warn prints a warning, even with --quiet.
func (u *ui) warn(lock, format string, args ...any) {
	u.print("warning", lock, fmt.Sprintf(format, args...))
}

// advise prints a warning on a terminal or with --verbose, but not with --quiet. The same applies to hint and note.
func (u *ui) advise(lock, format string, args ...any) { u.tell("warning", lock, format, args) }

// hint prints what to do next.
func (u *ui) hint(format string, args ...any) { u.tell("hint", "", format, args) }

// note prints what happens.
func (u *ui) note(lock, format string, args ...any) { u.tell("", lock, format, args) }

// announce is like note, but also prints without a terminal.
func (u *ui) announce(lock, format string, args ...any) {
	if !u.quiet {
		u.print("", lock, fmt.Sprintf(format, args...))
	}
}

// progress is like note, but also prints to the log of a CI job. Otherwise, a waiting job would seem to hang.
func (u *ui) progress(lock, format string, args ...any) {
	if u.forPeople() || u.ci && !u.quiet {
		u.print("", lock, fmt.Sprintf(format, args...))
	}
}

// firstReport returns when to report for the first time that a wait goes on, or 0 for never.
func (u *ui) firstReport() time.Duration {
	switch {
	case u.quiet:
		return 0
	case u.terminal:
		return 10 * time.Second
	case u.ci:
		return time.Minute
	}
	return 0
}

// detail is like note, but prints only with --verbose.
func (u *ui) detail(lock, format string, args ...any) {
	if u.verbose {
		u.tell("", lock, format, args)
	}
}

func (u *ui) tell(level, lock, format string, args []any) {
	if u.forPeople() {
		u.print(level, lock, fmt.Sprintf(format, args...))
	}
}

// forPeople reports whether somebody may be reading along.
func (u *ui) forPeople() bool { return !u.quiet && (u.terminal || u.verbose) }

func (u *ui) print(level, lock, msg string) {
	lock, msg = secret.Hide(lock, lock), secret.Hide(msg, u.args...)
	if u.json {
		u.write(jsonLine(level, lock, msg))
		return
	}
	parts := []string{"dlock"}
	for _, part := range []string{level, text.Safe(lock), text.Safe(msg)} {
		if part != "" {
			parts = append(parts, part)
		}
	}
	u.write(strings.Join(parts, ": ") + "\n")
}

func jsonLine(level, lock, msg string) string {
	if level == "" {
		level = "info"
	}
	var line strings.Builder
	_ = text.WriteJSON(&line, struct {
		Time  time.Time `json:"time"`
		Level string    `json:"level"`
		Lock  string    `json:"lock,omitempty"`
		Msg   string    `json:"msg"`
	}{time.Now(), level, lock, msg}, false) // a Builder takes all
	return line.String()
}

const (
	queueLength = 100         // messages; further ones are dropped
	flushLimit  = time.Second // for printing the last messages
)

// write passes a line to a goroutine that prints it. A blocked stderr must not delay stopping a command or
// releasing a lock.
func (u *ui) write(line string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.queue == nil {
		u.queue, u.printed = make(chan message, queueLength), make(chan struct{})
		go u.printQueue(u.queue, u.printed)
	}
	select {
	case u.queue <- message{line, u.await}:
	default:
	}
}

func (u *ui) printQueue(queue <-chan message, printed chan<- struct{}) {
	defer close(printed)
	for m := range queue {
		if m.await != nil {
			m.await()
		}
		_, _ = io.WriteString(u.out, m.line)
	}
}

// flush waits until all messages are printed, but not longer than flushLimit.
func (u *ui) flush() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.queue == nil {
		return
	}
	close(u.queue)
	select {
	case <-u.printed:
	case <-time.After(flushLimit):
	}
	u.queue = nil
}

// ask prints a question without a line break.
func (u *ui) ask(question string) { u.write("dlock: " + text.Safe(question)) }
