//go:build versions

package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/k8stest"
)

// TestVersionsKubectl gives kubectl the files that TestKubeconfigForms gives dlock.
func TestVersionsKubectl(t *testing.T) {
	kubectl := daemon.Find(t, "kubectl", "make test-versions")
	tryForms(t, func(*testing.T) error {
		out, err := exec.Command(kubectl, "create", "configmap", "j").CombinedOutput()
		return fmt.Errorf("%s: %w", out, err)
	})
}

// TestRefusedServer needs Kubernetes 1.24, whose times of renewals dlock must not believe.
func TestRefusedServer(t *testing.T) {
	server := k8stest.Start(t)
	b := use(t, server.URL("jobs"))
	backendtest.Finds(t, b, time.Minute, backend.Warn, "server", "does not tell when a Lease was renewed")
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	stored := server.Do(http.MethodGet, leases+"/j", nil)
	server.Do(http.MethodPut, leases+"/j", json.RawMessage(bytes.ReplaceAll(stored, []byte(`"time":"20`), []byte(`"time":"19`))))
	if _, err := h.Renew(t.Context()); err != nil {
		t.Errorf("renewal of an old Lease: %v", err)
	}
	backendtest.MustBeBusy(t, b, exclusive("j"))
}
