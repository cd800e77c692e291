//go:build versions

package mysql

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/daemon"
	"github.com/dlock/dlock/backend/backendtest/mysqltest"
)

// TestVersionsMysqldump runs a mysqldump without options under a lock in the same database.
func TestVersionsMysqldump(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	for _, mode := range modes {
		k := keep(t, use(t, server.URL("d")+"?"+mode), leaseOf("j", backendtest.Exclusive, time.Minute))
		ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
		defer cancel()
		dump := daemon.Find(t, "mysqldump", "make test-versions")
		if out, err := exec.CommandContext(ctx, dump, "--no-defaults", "--user=root", "--socket="+server.Socket(), "d").CombinedOutput(); err != nil {
			t.Fatalf("mysqldump: %v\n%s", err, out)
		}
		k.release(t)
	}
}
