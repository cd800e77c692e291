//go:build kubernetes

package upgrade

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/dlock/dlock/testkit/k8stest"
)

func init() {
	start := func(t *testing.T) store { return cluster{k8stest.Start(t)} }
	services = append(services, service{name: "kubernetes", start: start, since: 2, noQueue: true})
}

type cluster struct{ *k8stest.Server }

func (c cluster) create(_ *testing.T, place int) string { return c.URL(placeName(place)) }

func leases(place int) string {
	return "/apis/coordination.k8s.io/v1/namespaces/" + placeName(place) + "/leases"
}

func (c cluster) dump(t *testing.T, place int) (entries []entry) {
	var list struct{ Items []map[string]map[string]any }
	check(t, json.Unmarshal(c.Do(http.MethodGet, leases(place), nil), &list))
	for _, lease := range list.Items {
		for _, byServer := range []string{"uid", "resourceVersion", "creationTimestamp", "managedFields"} {
			delete(lease["metadata"], byServer)
		}
		entries = append(entries, entry{Value: toJSON(t, lease)})
	}
	return entries
}

func (c cluster) restore(_ *testing.T, place int, s *sample) {
	for _, e := range s.Entries {
		c.Do(http.MethodPost, leases(place), json.RawMessage(e.Value))
	}
}
