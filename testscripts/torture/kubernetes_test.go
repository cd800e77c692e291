//go:build kubernetes

package torture_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/k8stest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testscripts/torture"
)

func init() {
	allServices = append(allServices, entry{"kubernetes", kubernetesService})
}

// kubernetesService is one API server behind relays. The other contenders reach it directly.
func kubernetesService(t *testing.T) (torture.Service, []torture.Fault) {
	server := k8stest.Start(t)
	s := torture.Service{Name: "kubernetes", URL: server.URL("jobs"), Open: openService, Leases: true, Server: server, ExclusiveOnly: true}
	for range 3 {
		l := relay.New(t, server.Addr())
		s.Relays = append(s.Relays, l)
		s.Ways = append(s.Ways, "k8s:///jobs?kubeconfig="+server.Kubeconfig(l.Addr(), k8stest.Admin))
	}
	s.Leftovers = func() (left []string) {
		b := s.Open(s.URL)
		defer b.Close()
		backendtest.Poll(leftoverLimit, func() bool { // the Lease of a killed run stays, but nobody renews it
			left = nil
			list, err := b.Inspect(t.Context())
			if err != nil {
				left = append(left, err.Error())
			}
			for _, l := range list {
				if len(l.Holders) > 0 && l.Holders[0].Left > 0 {
					left = append(left, fmt.Sprintf("%+v", l))
				}
			}
			return len(left) == 0
		})
		return left
	}
	wiped := torture.WipeFault(func() { server.Do("DELETE", "/apis/coordination.k8s.io/v1/namespaces/jobs/leases", nil) })
	return s, append(slices.Concat(torture.ProcessFaults(), torture.NetworkFaults(), torture.ServerFaults()), wiped)
}
