package status

import (
	"slices"

	"github.com/dlock/dlock/backend"
)

// splitServiceProblem returns the locks with only their own problems, and the problem of the service or "". JSON and the
// metrics repeat that problem for each lock, but people need to read it only once.
func splitServiceProblem(list []backend.Status) (locks []backend.Status, problem string) {
	locks = slices.Clone(list)
	for i, s := range list {
		if s.ServiceProblem != "" {
			problem = s.ServiceProblem
			locks[i].Problems = slices.DeleteFunc(slices.Clone(s.Problems), func(p string) bool { return p == problem })
		}
	}
	return locks, problem
}

func serviceFinding(problem string, suggest Suggester) Finding {
	return Finding{Kind: Degraded, Text: "problem with the lock service: " + problem, Hints: Hints{Service: "for details: " + suggest("doctor")}}
}
