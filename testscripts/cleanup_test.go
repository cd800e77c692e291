//go:build linux && testall

package testscripts

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// A run has the lock "a" and waits for "b" when it loses the service and gets SIGTERM.
func TestFailedCleanupSaysHowToFreeTheLock(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	r := relay.New(t, s.Addr())
	succeed := func(args ...string) {
		t.Helper()
		if out, err := dlock(t.TempDir(), s.URL(), args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v, %s", args, err, out)
		}
	}
	succeed("acquire", "--ttl", "1h", "b")
	l := startLeased(t, "redis://"+r.Addr()+"?outage=1h", "run", "-v", "--also", "b", "a", "--", "true")
	l.await("the wait", func() bool { return strings.Contains(l.said(), "waiting") })
	r.Hole()
	l.signal(syscall.SIGTERM)
	l.wantCode(143)
	hint := regexp.MustCompile(`a: the lock may be held.*\n.*dlock release --force --now --yes .*\ba ([0-9a-f-]{36})`).FindStringSubmatch(l.said())
	if hint == nil {
		t.Fatalf("stderr:\n%s", l.said())
	}
	succeed("release", "--force", "--now", "--yes", "a", hint[1])
	succeed("run", "--wait", "1m", "a", "--", "true")
}
