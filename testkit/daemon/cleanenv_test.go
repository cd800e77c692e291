package daemon

import (
	"os/exec"
	"testing"
)

func TestEtcdOnlyKeepsWhatItNeedsOnArm(t *testing.T) {
	t.Setenv("ETCD_UNSUPPORTED_ARCH", "arm64")
	t.Setenv("ETCD_WAL_DIR", "/wal")
	program, args := WithoutVariables("ETCD_", "sh", "-c", "echo $ETCD_UNSUPPORTED_ARCH $ETCD_WAL_DIR")
	if out, err := exec.Command(program, args...).Output(); err != nil || string(out) != "arm64\n" {
		t.Errorf("the program gets %q, %v", out, err)
	}
}
