//go:build testall

package testscripts

import (
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// TestHolderWithoutRenewals takes a lock for a run on another host, and never renews it.
func TestHolderWithoutRenewals(t *testing.T) {
	t.Parallel()
	urls := map[string]string{"redis": redistest.Start(t).URL(), "etcd": etcdtest.Start(t).URL(), "postgres": postgresDatabase(t)("", 1)}
	for name, url := range urls {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, req := open(t, url), backendtest.Request("dead", backendtest.Exclusive)
			req.TTL, req.Owner = 16*time.Second, backend.Owner{Kind: backend.Run, Host: "web1", PID: 1}
			backendtest.MustAcquire(t, b, req)
			check := func() string {
				out, _ := dlock(t.TempDir(), url, "inspect", "--check", "dead").CombinedOutput() // a finding is an error
				return string(out)
			}
			if found := check(); found != "" {
				t.Errorf("a new holder: %s", found)
			}
			if !backendtest.Poll(req.TTL, func() bool { return strings.Contains(check(), "has not renewed") }) {
				t.Error("the holder was never marked")
			}
		})
	}
}
