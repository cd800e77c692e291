//go:build testall

package etcd_test

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest/etcdtest"
	"github.com/dlock/dlock/backend/internal/testhelp/silencetest"
)

func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	silencetest.Run(t, server.Addr(), func(addr string) backend.Backend { return open(t, "etcd://"+addr+"/x") })
}
