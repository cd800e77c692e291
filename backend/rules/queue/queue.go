// Package queue implements the rules of a queue of entries, for services such as ZooKeeper and
// Consul. It decides which entries hold the lock, and which entries each waiter must watch. It
// does no I/O and uses no clock.
//
// The first entries of the queue hold the lock, as many as are compatible with each other. So a
// holder stays a holder, whatever joins the queue later.
package queue

import (
	"slices"

	"github.com/dlock/dlock/backend"
)

// Entry is one entry of the queue.
type Entry struct {
	Mode backend.Mode

	// Unattended means that no dlock process watches the queue for this entry. It belongs to
	// another program, or to dlock acquire.
	Unattended bool
	// Leased means that the entry stays after the end of its lease, until a waiter removes it.
	Leased bool
}

// Decision tells one entry what to do.
type Decision struct {
	// Admitted means that the entry holds the lock.
	Admitted bool

	// Watch lists the entries to watch, by index and in ascending order. Call Decide again when
	// one of them leaves or becomes Leased. If Changes is set, also call it again when the last
	// one is marked as a holder.
	Watch   []int
	Changes bool

	// Leases lists the entries of Watch that are Leased. When the lease of one has ended, remove
	// that entry, and call Decide again.
	Leases []int

	// Conflict is the index of a holder with another number of slots, or -1. Waiters do not count.
	Conflict int

	// Ahead is the number of waiters before this entry.
	Ahead int
}

// Decide returns the decision for entry i.
func Decide(queue []Entry, i int) Decision {
	holders := Holders(queue[:i])
	d := Decision{Conflict: conflict(queue[:holders], queue[i].Mode), Ahead: i - holders}
	if d.Admitted = admitted(queue, i); d.Admitted {
		return d
	}
	d.Watch, d.Changes = watch(queue, i)
	if last := d.Watch[len(d.Watch)-1]; last >= holders && otherSlots(queue[last].Mode, queue[i].Mode) {
		d.Changes = true // it becomes a Conflict when that entry gets the lock
	}
	d.Watch = append(d.Watch, unattended(queue, d.Watch[0])...)
	slices.Sort(d.Watch)
	d.Watch = slices.Compact(d.Watch)
	for _, e := range d.Watch {
		if queue[e].Leased {
			d.Leases = append(d.Leases, e)
		}
	}
	return d
}

// Holders returns how many entries hold the lock. They are the first ones of the queue.
func Holders(queue []Entry) int {
	n := 0
	for n < len(queue) && admitted(queue, n) {
		n++
	}
	return n
}

// admitted reports whether entry i holds the lock: all entries before it are compatible with it.
func admitted(queue []Entry, i int) bool {
	switch m := queue[i].Mode; m.Kind {
	case backend.Shared:
		return adjacent(queue, i) == i
	case backend.Slots:
		return adjacent(queue, i) == i && i < m.N
	}
	return i == 0
}

// adjacent counts the entries directly before entry i that have the same mode.
func adjacent(queue []Entry, i int) int {
	n := 0
	for n < i && queue[i-n-1].Mode == queue[i].Mode {
		n++
	}
	return n
}

// watch returns which entries the waiting entry i must watch, so that a release wakes only the
// waiters that get the lock:
//
//   - An exclusive waiter watches the entry before it.
//   - A shared waiter watches the nearest entry that is not shared.
//   - Among adjacent waiters for N slots, the first N watch the nearest entry of another mode.
//     The next one watches the holders of the slots, if these are the first entries. All others
//     watch the entry before them. That entry stays in the queue when it gets a slot, so it has
//     to mark itself as a holder.
func watch(queue []Entry, i int) (entries []int, changes bool) {
	n := adjacent(queue, i)
	switch m := queue[i].Mode; {
	case m.Kind == backend.Shared, m.Kind == backend.Slots && n < m.N:
		return []int{i - n - 1}, false
	case m.Kind == backend.Slots && n == i && n == m.N:
		for holder := range m.N {
			entries = append(entries, holder)
		}
		return entries, false
	case m.Kind == backend.Slots:
		return []int{i - 1}, true
	}
	return []int{i - 1}, false
}

// unattended returns the extra entries that a watcher of entry e must watch. If e is Unattended,
// these are the leases before it, up to the nearest entry with a dlock process. That process
// watches the rest.
func unattended(queue []Entry, e int) (entries []int) {
	for ; e >= 0 && queue[e].Unattended; e-- {
		if queue[e].Leased {
			entries = append(entries, e)
		}
	}
	if e >= 0 {
		entries = append(entries, e)
	}
	return entries
}

// conflict returns the index of an entry with another number of slots than mode, or -1.
func conflict(holders []Entry, mode backend.Mode) int {
	return slices.IndexFunc(holders, func(e Entry) bool { return otherSlots(e.Mode, mode) })
}

func otherSlots(a, b backend.Mode) bool {
	return a.Kind == backend.Slots && b.Kind == backend.Slots && a.N != b.N
}
