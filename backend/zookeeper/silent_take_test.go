//go:build testall

package zookeeper_test

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	backendtest.RunSilentTake(t, server.Addr(), func(addr string) backend.Backend { return dial(t, "zk://"+addr+"/x") })
}
