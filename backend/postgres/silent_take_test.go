//go:build testall

package postgres

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	backendtest.RunSilentTake(t, server.Addr(), func(addr string) backend.Backend { return use(t, postgrestest.URL(addr, "postgres")) })
}
