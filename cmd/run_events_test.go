package cmd

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/cmd/internal/ui"
	"github.com/dlock/dlock/runner"
)

func TestRefusedSignalsGiveOneWarningWithTheRemedy(t *testing.T) {
	t.Setenv("DLOCK_BACKEND", "file:///srv/locks")
	var out strings.Builder
	events := &runEvents{ui: &ui.Printer{Out: &out}, opts: &jobOptions{name: "j"}}
	for pid := range 13 {
		events.Runner(runner.Event{Kind: runner.NotPermitted, Processes: []runner.Named{{PID: 100 + pid, Command: "rsync"}}})
	}
	events.ui.Flush()
	const want = "sudo --preserve-env=DLOCK_BACKEND"
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "rsync (pid 100)") || !strings.Contains(got, want) {
		t.Errorf("got %q, want one line with %q", got, want)
	}
}

func TestOnlyATerminalShowsTitles(t *testing.T) {
	left := []runner.Named{{PID: 7, Command: "node", Title: "npm run sync"}, {PID: 8, Title: "worker-s3cret"}}
	type output struct{ terminal, ci bool }
	for to, want := range map[output]string{
		{terminal: true}:           "npm run sync (pid 7), worker-s3cret (pid 8)",
		{terminal: true, ci: true}: "node (pid 7), an unknown program (pid 8)",
		{}:                         "node (pid 7), an unknown program (pid 8)",
	} {
		var out strings.Builder
		events := runEvents{ui: &ui.Printer{Out: &out, Terminal: to.terminal, CI: to.ci, Verbose: true}, opts: &jobOptions{}}
		events.Runner(runner.Event{Kind: runner.Remaining, Processes: left})
		events.ui.Flush()
		if !strings.HasSuffix(out.String(), ": "+want+"\n") {
			t.Errorf("%+v: %s", to, &out)
		}
	}
}
