//go:build testall

package postgres

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest/postgrestest"
	"github.com/dlock/dlock/backend/internal/testhelp/silencetest"
)

func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	silencetest.Run(t, server.Addr(), func(addr string) backend.Backend { return use(t, postgrestest.URL(addr, "postgres")) })
}
