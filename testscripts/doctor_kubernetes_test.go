//go:build kubernetes

package testscripts

import (
	"net/http"
	"os/exec"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/k8stest"
)

// TestKubernetesDoctorWithResourceNames gives a service account the rights for one Lease. RBAC cannot limit "create" by name.
func TestKubernetesDoctorWithResourceNames(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	const rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/jobs/"
	s, named := k8stest.Start(t), object{"name": "backup"}
	s.URL("jobs")
	group, leases := []string{"coordination.k8s.io"}, []string{"leases"}
	s.Do(http.MethodPost, "/api/v1/namespaces/jobs/serviceaccounts", object{"metadata": named})
	s.Do(http.MethodPost, rbac+"roles", object{"metadata": named, "rules": []object{
		{"apiGroups": group, "resources": leases, "verbs": []string{"create"}},
		{"apiGroups": group, "resources": leases, "verbs": []string{"get", "list", "watch", "patch"}, "resourceNames": []string{"nightly"}},
	}})
	s.Do(http.MethodPost, rbac+"rolebindings", object{
		"metadata": named, "roleRef": object{"kind": "Role", "name": "backup"},
		"subjects": []object{{"kind": "ServiceAccount", "name": "backup", "namespace": "jobs"}},
	})
	url := "k8s:///jobs?kubeconfig=" + s.Kubeconfig(s.Addr(), s.Token("jobs", "backup"))
	backendtest.Eventually(t, "a job runs", func() bool {
		return exec.Command("dlock", "-b", url, "run", "-n", "nightly", "--", "true").Run() == nil
	})
	doctor(t, url, "ok hand-over a waiter got the lock", 0, "--strict", "nightly")
	doctor(t, url, "dlock doctor NAME", 69)
}
