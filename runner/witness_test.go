//go:build linux

package runner

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// The run first waits for its guard, so the command has taken a signal before a second one could merge with it.
func TestTerminalCancellationArrivesOnce(t *testing.T) {
	t.Parallel()
	const command = ` "$RUN" print-signals`
	for name, c := range map[string]struct {
		line string
		sig  unix.Signal
	}{
		"SIGTERM":               {command, unix.SIGTERM},
		"SIGHUP":                {command, unix.SIGHUP},
		"mixed":                 {"-mixed" + command, unix.SIGTERM},
		"nested":                {`"$RUN" mini -shared-signal-wait 1s` + command, unix.SIGTERM},
		"another group":         {"setsid" + command, unix.SIGTERM},
		"another group, mixed":  {"-mixed setsid" + command, unix.SIGTERM},
		"another group, SIGHUP": {"setsid" + command, unix.SIGHUP},
	} {
		for _, target := range []string{"the group", "the run"} {
			t.Run(name+" to "+target, func(t *testing.T) {
				t.Parallel()
				term := newTerminal(t)
				term.typed("run -shared-signal-wait 1s " + c.line + "\n")
				term.await("ready")
				run := term.miniPID()
				term.awaitWitness(run)
				if target == "the group" {
					_ = unix.Kill(-run, c.sig)
				} else {
					_ = unix.Kill(run, c.sig)
				}
				got := "got " + unix.SignalName(c.sig)
				term.await(got)
				_ = unix.Kill(run, unix.SIGALRM) // each run passes it on after it has dealt with the first signal
				term.await("prompt> ")
				if n := strings.Count(term.text(), got); n != 1 {
					t.Errorf("the signal arrived %d times: %q", n, term.text())
				}
			})
		}
	}
}

func TestWitnessEndsWithItsRun(t *testing.T) {
	t.Parallel()
	for _, sig := range []unix.Signal{unix.SIGTERM, unix.SIGKILL} {
		term := newTerminal(t)
		term.typed("run sleep 300\n")
		term.has("sleep 300")
		run := term.miniPID()
		witness := term.awaitWitness(run)
		_ = unix.Kill(run, sig)
		eventually(t, "the end of the witness", func() bool { return !lives(witness) })
	}
}

func TestRunStopsItsCommandWithoutAWitness(t *testing.T) {
	t.Parallel()
	term := newTerminal(t)
	term.typed("run -grace 1h sleep 300\n")
	term.has("sleep 300")
	run := term.miniPID()
	signalAll(unix.SIGKILL, term.awaitWitness(run))
	_ = unix.Kill(run, unix.SIGTERM)
	term.await("prompt> ")
	term.gone()
}

// awaitWitness returns the witness of a run as soon as it exists, which may be before it handles signals.
func (term *terminal) awaitWitness(run int) (witness proc.Process) {
	term.t.Helper()
	eventually(term.t, "the witness", func() bool {
		list, _ := proc.Family(run)
		for _, p := range list {
			if p.PPID == run && proc.Command(p.PID) == witnessName {
				witness = p
			}
		}
		return witness.PID != 0
	})
	return witness
}
