package consultest

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/dlock/dlock/testkit/integration/goserver"
)

// Program returns the path of consul. It is built once, which takes some minutes, and kept in the user's cache directory.
// With DLOCK_TEST_ANY_VERSION=1, a consul from PATH or conda-forge saves that time.
func Program(t testing.TB) string {
	t.Helper()
	if path, ok := goserver.Consul.Substitute(t); ok {
		return path
	}
	return goserver.Consul.Pinned(t)
}

// hasGRPCTLS reports whether Consul has the port grpc_tls. Since 1.14, it's open by default, and older versions refuse
// the setting.
func hasGRPCTLS(t testing.TB) bool {
	t.Helper()
	var major, minor int
	out, err := exec.Command(Program(t), "version").Output()
	if err == nil {
		_, err = fmt.Sscanf(string(out), "Consul v%d.%d", &major, &minor)
	}
	if err != nil {
		t.Fatalf("consul version: %v\n%s", err, out)
	}
	return major > 1 || minor >= 14
}
