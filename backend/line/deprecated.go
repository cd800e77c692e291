// Package line decides which entries of a queue hold a lock.
//
// Deprecated: use the package backend/queue.
package line

import (
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/queue"
)

// Contender is a [queue.Entry] that knows whether its lease has ended.
type Contender struct {
	Mode            backend.Mode
	Absent          bool // see queue.Entry.Unattended
	Leased, Expired bool
}

// Decision is a [queue.Decision] whose leases are split into two lists.
type Decision struct {
	Admitted    bool
	Watch       []int
	Changes     bool
	Evict, Mind []int // the watched leases that have ended, and those that have not
	Conflict    int
	Ahead       int
}

// Decide returns the decision for entry i.
func Decide(line []Contender, i int) Decision {
	q := queue.Decide(entries(line), i)
	d := Decision{Admitted: q.Admitted, Watch: q.Watch, Changes: q.Changes, Conflict: q.Conflict, Ahead: q.Ahead}
	if d.Conflict >= 0 {
		d.Conflict = slices.IndexFunc(line[:i], func(c Contender) bool {
			return !c.Expired && c.Mode.Kind == backend.Slots && c.Mode.N != line[i].Mode.N
		})
	}
	for _, e := range q.Leases {
		if line[e].Expired {
			d.Evict = append(d.Evict, e)
		} else {
			d.Mind = append(d.Mind, e)
		}
	}
	return d
}

// Holders returns how many entries hold the lock.
func Holders(line []Contender) int { return queue.Holders(entries(line)) }

func entries(line []Contender) []queue.Entry {
	list := make([]queue.Entry, len(line))
	for i, c := range line {
		list[i] = queue.Entry{Mode: c.Mode, Unattended: c.Absent, Leased: c.Leased}
	}
	return list
}
