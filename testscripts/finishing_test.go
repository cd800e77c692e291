//go:build linux && testall

package testscripts

import (
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// TestShutdownWithoutTheService: a host that shuts down has lost its network when dlock gets the signal.
func TestShutdownWithoutTheService(t *testing.T) {
	t.Parallel()
	r := relay.New(t, redistest.Start(t).Addr())
	runs := map[syscall.Signal]*leased{}
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		runs[sig] = startLeased(t, "redis://"+r.Addr()+"?outage=1h", "run", "--once-per", "day", sig.String(), "-c", "touch started; exec sleep 300")
		runs[sig].awaitStart()
	}
	r.Hole()
	for sig, l := range runs {
		l.signal(sig)
	}
	for sig, l := range runs {
		l.wantCode(128 + int(sig))
		if said := l.said(); !strings.Contains(said, "could not be recorded") || !strings.Contains(said, "could not be released") {
			t.Errorf("%v: stderr:\n%s", sig, said)
		}
	}
}

// TestJobThatEndsInAnOutage lets the service return when the first renewal after the job's end has failed.
func TestJobThatEndsInAnOutage(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	r := relay.New(t, s.Addr())
	l := startLeased(t, "redis://"+r.Addr(), "run", "-v", "--once-per", "1d", "j", "-c", "touch started; until [ -e go ]; do sleep 0.05; done; exit 3")
	l.awaitStart()
	r.Refuse()
	l.write("go")
	l.await("a failed renewal", func() bool { return strings.Contains(l.said(), "cannot renew") })
	r.Pass()
	l.wantCode(3)
	next, err := dlock(l.Dir, s.URL(), "run", "-n", "--once-per", "1d", "j", "true").CombinedOutput()
	if err != nil || !strings.Contains(string(next), "exit code 3") || strings.Contains(l.said(), "warning") {
		t.Errorf("the next start: %v, %s\nstderr:\n%s", err, next, l.said())
	}
}
