package status

import (
	"fmt"
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/secret"
)

// WithoutSecrets returns the report for printing, without the passwords of URLs that were used as lock names. Names that
// then look the same get a number, because Prometheus rejects duplicate series.
func (r Report) WithoutSecrets() Report {
	if !slices.ContainsFunc(r.Locks, func(s backend.Status) bool { return secret.InURL(s.Name) }) {
		return r
	}
	r.Locks = slices.Clone(r.Locks)
	seen := map[string]int{}
	for i, s := range r.Locks {
		name := secret.HideInName(s.Name)
		seen[name]++
		if seen[name] > 1 {
			name = fmt.Sprintf("%s (%d)", name, seen[name])
		}
		r.Locks[i].Name = name
	}
	return r
}
