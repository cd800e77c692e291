//go:build testall

package mysql

import (
	"testing"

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
