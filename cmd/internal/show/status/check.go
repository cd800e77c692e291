package status

import (
	"bufio"
	"fmt"
	"io"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
	"github.com/dlock/dlock/internal/text"
)

// Finding is something about a lock that needs a person.
type Finding struct{ Lock, Text string }

// unknownName is said of a lock of which the service stores nothing.
const unknownName = "unknown name: this lock service has no record of it. Check the name, the namespace and the service"

// IsUnknown reports whether the lock service stores nothing about a lock.
func IsUnknown(s backend.Status) bool { return !s.Listed() && s.Fence == 0 && len(s.Problems) == 0 }

// Check returns the periodic jobs that have failed, crashed or missed a period, the problems, and the unknown names.
func (r Report) Check() (found []Finding) {
	for _, s := range r.Locks {
		if IsUnknown(s) {
			found = append(found, Finding{s.Name, unknownName})
		}
		for _, job := range periodicJobs(s) {
			if result := resultOfJob(job); result.bad() {
				found = append(found, Finding{s.Name, fmt.Sprintf("%s (once per %s): %s", result, job.Period, describeTrouble(job))})
			}
		}
		for _, problem := range problems(s) {
			found = append(found, Finding{s.Name, "problem: " + problem})
		}
	}
	return found
}

// WriteFindings writes one line per finding, which a narrow terminal wraps between words.
func WriteFindings(out io.Writer, sc terminal.Screen, found []Finding) error {
	w := bufio.NewWriter(out)
	for _, f := range found {
		for _, line := range sc.Wrap("", text.Safe(f.Lock+": "+f.Text), 2) {
			fmt.Fprintln(w, line)
		}
	}
	return w.Flush()
}
