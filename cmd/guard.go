package cmd

import (
	"strings"

	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/runner"
)

// startGuard starts the guard process, with the line that it prints after this process was killed.
func (a *app) startGuard(lock string) *runner.Guard {
	const msg = "dlock ended unexpectedly, so its guard sends SIGKILL to the command"
	guard := runner.StartGuard()
	line := "dlock: error: " + text.Safe(lock) + ": " + msg + "\n"
	if a.ui.json {
		_, afterTime, _ := strings.Cut(jsonLine("error", lock, msg), ",")
		line = `{"time":"` + runner.MessageTime + `",` + afterTime
	}
	guard.SetMessage(line, a.ui.terminal || a.ui.verbose || a.ui.ci)
	return guard
}
