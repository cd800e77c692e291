//go:build testall

package redlock

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// calls returns how many scripts a server has run.
func calls(t testing.TB, s *redistest.Server) (n int) {
	t.Helper()
	for line := range strings.Lines(s.Client().Info(t.Context(), "commandstats").Val()) {
		if rest, found := strings.CutPrefix(line, "cmdstat_evalsha:calls="); found {
			if _, err := fmt.Sscanf(rest, "%d", &n); err != nil {
				t.Fatal(err)
			}
		}
	}
	return n
}

// TestCheapWait: waiters ask the servers only after a release, and rarely otherwise.
func TestCheapWait(t *testing.T) {
	t.Parallel()
	const waiters = 20
	s := start(t, 3)
	held := backendtest.MustAcquire(t, use(t, s.addrs()), requestFor(time.Minute))
	granted := make(chan backend.Hold, waiters)
	for range waiters {
		b := use(t, s.addrs())
		go func() {
			if h, err := b.Acquire(t.Context(), requestFor(time.Minute)); err == nil {
				granted <- h
			}
		}()
	}
	channel := lockKey + ":c"
	for _, server := range s {
		backendtest.Eventually(t, "all have subscribed", func() bool {
			return server.Client().PubSubNumSub(t.Context(), channel).Val()[channel] == waiters
		})
	}
	time.Sleep(longestPoll) // for the requests after the subscriptions
	before := calls(t, s[0])
	time.Sleep(2 * longestPoll) // polling would need at least two requests of each waiter
	if n := calls(t, s[0]) - before; n > waiters {
		t.Errorf("%d requests of %d waiters, although nobody released the lock", n, waiters)
	}
	before = calls(t, s[0])
	for range waiters {
		backendtest.MustRelease(t, held)
		held = backendtest.Receive(t, granted, "the next holder")
	}
	if n := (calls(t, s[0]) - before) / waiters; n > waiters+3 { // take, confirm and release, and a take of each waiter
		t.Errorf("%d requests per hand-over", n)
	}
	backendtest.MustRelease(t, held)
}
