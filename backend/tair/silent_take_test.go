//go:build testall

package tair

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/tairtest"
)

// On Tair, the silent request is the one that writes the record. Nothing can stop a late SET NX.
func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := tairtest.Start(t)
	backendtest.RunSilentTake(t, server.Addr(), func(addr string) backend.Backend { return use(t, addr) })
}
