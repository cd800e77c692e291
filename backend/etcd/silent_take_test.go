//go:build testall

package etcd_test

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
)

func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	backendtest.RunSilentTake(t, server.Addr(), func(addr string) backend.Backend { return open(t, "etcd://"+addr+"/x") })
}
