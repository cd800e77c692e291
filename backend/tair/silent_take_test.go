//go:build testall

package tair

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest/tairtest"
	"github.com/dlock/dlock/backend/internal/testhelp/silencetest"
)

// On Tair, the silent request is the one that writes the record. Nothing can stop a late SET NX.
func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := tairtest.Start(t)
	silencetest.Run(t, server.Addr(), func(addr string) backend.Backend { return use(t, addr) })
}
