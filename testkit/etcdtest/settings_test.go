//go:build testall

package etcdtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
)

// A test may set such variables for the dlock that it starts.
func TestServerIgnoresTheUsersSettings(t *testing.T) {
	usersLog := filepath.Join(t.TempDir(), "wal")
	t.Setenv("ETCD_WAL_DIR", usersLog)
	t.Setenv("ETCDCTL_ENDPOINTS", daemon.ClosedAddr(t))
	if out, err := Start(t).Ctl("--command-timeout=1m", "put", "key", "value").CombinedOutput(); err != nil {
		t.Errorf("etcdctl: %v\n%s", err, out)
	}
	if _, err := os.Stat(usersLog); err == nil {
		t.Error("the server wrote to the user's directory")
	}
}
