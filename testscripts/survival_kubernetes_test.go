//go:build linux && full && kubernetes

package testscripts

import (
	"testing"

	"github.com/dlock/dlock/testkit/k8stest"
)

// TestOutageAndCrashInACluster is TestOutageAndCrash for Kubernetes, whose address is in a kubeconfig.
func TestOutageAndCrashInACluster(t *testing.T) {
	t.Run("kubernetes", func(t *testing.T) {
		server := k8stest.Start(t)
		s := &survival{t: t, url: server.URL("jobs"), reroute: func(via func(string) string) string {
			return "k8s:///jobs?kubeconfig=" + server.Kubeconfig(via(server.Addr()), k8stest.Admin)
		}}
		s.report("kubernetes")
	})
}
