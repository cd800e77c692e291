//go:build testall

package mysql

import (
	"context"
	"fmt"
	"testing"

	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// The check must still report a job that stopped running years ago, and such jobs mustn't use up the sweep's batch.
func TestSweepPassesOverPeriods(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	b, conn := use(t, server.URL("d")), server.Conn("d")
	backendtest.KeepPeriod(t, b, "any text", false)
	for i := range sweepBatch {
		if err := schedule.NoteUse(t.Context(), b, fmt.Sprint("build-", i)); err != nil {
			t.Fatal(err)
		}
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("old")))
	conn.Do("UPDATE dlock_lock SET updated_at = '2001-01-01'")
	if err := b.with(t.Context(), func(ctx context.Context, s *session) error { return s.sweep(ctx) }); err != nil {
		t.Fatal(err)
	}
	if left := conn.One("SELECT GROUP_CONCAT(name) FROM dlock_lock WHERE name NOT LIKE 'build-%'"); left != "any text" {
		t.Errorf("left: %s", left)
	}
	if n := conn.Number("SELECT COUNT(*) FROM dlock_lock"); n != sweepBatch+1 {
		t.Errorf("%d rows are left", n)
	}
}
