//go:build kubernetes

package testscripts

import (
	"fmt"
	"testing"

	"github.com/dlock/dlock/testkit/k8stest"
	"github.com/dlock/dlock/testkit/relay"
)

// BenchmarkCrowdInACluster is BenchmarkCrowd for Kubernetes, whose address is in a kubeconfig.
func BenchmarkCrowdInACluster(b *testing.B) {
	b.Run("kubernetes", func(b *testing.B) {
		server := k8stest.Start(b)
		r := relay.New(b, server.Addr())
		far := "k8s:///jobs?kubeconfig=" + server.Kubeconfig(r.Addr(), k8stest.Admin)
		fmt.Print(crowdRows(b, "kubernetes", server.URL("jobs"), far, r))
	})
}
