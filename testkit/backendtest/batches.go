package backendtest

import (
	"context"
	"fmt"
	"testing"

	"github.com/dlock/dlock/backend"
)

// BatchNames returns n lock names in sorted order.
func BatchNames(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("job-%05d", i)
	}
	return names
}

// StoredRun returns a stored run on a host with this name.
func StoredRun(host string) []byte { return fmt.Appendf(nil, `{"host":%q,"start":1}`, host) }

// CheckBatches tests that a service that reads locks in batches or pages neither drops nor mixes up any of them. It inspects
// them as a list, and then by name. The caller has stored StoredRun(name) for each, and no other lock.
func CheckBatches(t *testing.T, b backend.Backend, names []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*Patience) // replaces the timeout of each request
	defer cancel()
	for _, asked := range [][]string{nil, names} {
		list, err := b.Inspect(ctx, asked...)
		if err != nil || len(list) != len(names) {
			t.Fatalf("asking for %d names shows %d of %d locks, %v", len(asked), len(list), len(names), err)
		}
		for i, s := range list {
			if s.Name != names[i] || s.Last == nil || s.Last.Host != names[i] {
				t.Fatalf("asking for %d names shows %+v with the run %+v instead of %s", len(asked), s, s.Last, names[i])
			}
		}
	}
}
