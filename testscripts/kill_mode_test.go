//go:build linux && testall

package testscripts

import (
	"testing"

	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// TestMixedKillsADeafWorkerInTime cuts a run off from its server. The next job fails if the worker still has its file.
func TestMixedKillsADeafWorkerInTime(t *testing.T) {
	t.Parallel()
	together(t, map[string]string{"the command ends": "exit", "the command stays": ":"}, func(t *testing.T, onSignal string) {
		s := redistest.Start(t)
		r := relay.New(t, s.Addr())
		job := "trap " + onSignal + " TERM; env --ignore-signal flock work sh -c 'touch started; exec sleep 300' & wait; wait"
		l := startLeased(t, "redis://"+r.Addr(), "run", "--ttl", "5s", "--grace", "1h", "--kill-mode", "mixed", "j", "-c", job)
		l.awaitStart()
		r.Hole()
		wantExit(t, dlock(l.Dir, s.URL(), "run", "-w", "1m", "j", "--", "flock", "-n", "work", "true"), 0)
		l.wantCode(76)
	})
}
