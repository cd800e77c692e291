//go:build testall

package mysql

import (
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/relay"
)

// withoutProcessTable returns the URL of a server that seems to have removed information_schema.PROCESSLIST, as MySQL plans to.
func withoutProcessTable(t *testing.T, server *mysqltest.Server) string {
	t.Helper()
	addr := relay.Rewrite(t, server.Addr(), relay.Requests, "information_schema.PROCESSLIST", "information_schema.PROCESSGONE")
	return through(addr, "ssl-mode=DISABLED")
}

func TestVersionsWithoutProcessTable(t *testing.T) {
	t.Parallel()
	b := use(t, withoutProcessTable(t, mysqltest.Start(t)))
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	backendtest.MustBeBusy(t, b, exclusive("j"))
	waiter := backendtest.Wait(t, b, exclusive("j"))
	backendtest.Eventually(t, "the waiter is listed", func() bool {
		status, err := b.Inspect(t.Context(), "j")
		if err != nil {
			t.Fatal(err)
		}
		return len(status[0].Waiters) == 1
	})
	if _, err := b.Revoke(t.Context(), "j", h.Grant().Token, true); err != nil {
		t.Fatal(err)
	}
	backendtest.MustRelease(t, waiter.Hold(t))
}

// MariaDB hides the statement of a connection while another client is reading it, as a second dlock inspect does.
func TestConcurrentInspectionsShowAllWaiters(t *testing.T) {
	t.Parallel()
	const waiters, readers, rounds = 10, 8, 200
	address := mysqltest.Start(t).URL("d") + "?mode=pessimistic" // the holder keeps the queue lock, so no waiter ends its statement
	b := use(t, address)
	backendtest.MustAcquire(t, b, exclusive("j"))
	for range waiters {
		backendtest.Wait(t, use(t, address), exclusive("j"))
	}
	backendtest.Eventually(t, "all wait on the server", func() bool { return b.standing(t, "j") == waiters })

	var all sync.WaitGroup
	for range readers {
		reader := use(t, address)
		all.Go(func() {
			for range rounds {
				began := time.Now()
				list, err := reader.Inspect(t.Context(), "j")
				if err != nil {
					t.Error(err)
					return
				}
				// A slower one may rightly have given up on a server that the machine has paused.
				if shown := len(list[0].Waiters); shown != waiters && time.Since(began) < longestRereadPause {
					t.Errorf("%d waiters are shown, want %d", shown, waiters)
					return
				}
			}
		})
	}
	all.Wait()
}
