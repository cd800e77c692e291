//go:build testall

package consul_test

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	backendtest.RunSilentTake(t, server.Addr(), func(addr string) backend.Backend { return open(t, "consul://"+addr+"/x", "") })
}
