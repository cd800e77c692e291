package queue_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/testkit/integration"
)

// explorations lists the kinds of entries to try, in each order, and the length of the queue. The kinds are
// written as in parse. An entry with "d" becomes a detached lock when it gets the lock.
var explorations = []struct {
	length int
	kinds  string
}{
	{3, "x s 2 xd sd 2d xf sf"},
	{4, "x s xd sd xf"},
	{4, "x 1 3 xf 1d"},
	{5, "x 2 2d"}, // two holders of slots, two waiters, and an entry before all of them
}

// member is an entry, and what its process knows. At first, the process has to call Decide.
type member struct {
	id      int
	kind    string
	in      bool // it knows that it holds the lock
	asleep  bool // it waits for a change of the entries that it watches
	watch   []int
	changes bool
	leases  []int // of entries that it watches
	expired bool
}

func (m member) is(o member) bool   { return m.id == o.id }
func (m member) mode() backend.Mode { return parse(m.kind)[0].Mode }
func (m member) foreign() bool      { return strings.Contains(m.kind, "f") }
func (m member) detached() bool     { return m.in && strings.Contains(m.kind, "d") }

// world is one possible state of a queue. The first entries of script have joined.
type world struct {
	script []string
	joined int
	queue  []member
}

func (w world) clone() world {
	w.queue = slices.Clone(w.queue)
	return w
}

func (w world) key() string { return fmt.Sprint(w.joined, w.queue) }

func (w world) entries() []queue.Entry {
	var l []queue.Entry
	for _, m := range w.queue {
		l = append(l, queue.Entry{
			Mode: m.mode(), Unattended: m.foreign() || m.detached(), Leased: m.detached(),
		})
	}
	return l
}

// wake wakes the sleeping members for which concerned returns true.
func (w *world) wake(concerned func(member) bool) {
	for i, m := range w.queue {
		if m.asleep && concerned(m) {
			w.queue[i].asleep = false
		}
	}
}

// remove removes entry i from the queue.
func (w *world) remove(i int) {
	id := w.queue[i].id
	w.queue = slices.Delete(w.queue, i, i+1)
	w.wake(func(m member) bool { return slices.Contains(m.watch, id) })
}

// look lets the process of entry i call Decide, and follow the decision.
func (w *world) look(i int) {
	d := queue.Decide(w.entries(), i)
	ids := func(entries []int) (list []int) {
		for _, p := range entries {
			list = append(list, w.queue[p].id)
		}
		return list
	}
	me := &w.queue[i]
	ended := slices.DeleteFunc(slices.Clone(d.Leases), func(e int) bool { return !w.queue[e].expired })
	switch {
	case d.Admitted:
		me.in = true
		id, leased := me.id, me.detached()
		w.wake(func(m member) bool { return (m.changes || leased) && slices.Contains(m.watch, id) })
	case len(ended) > 0:
		for _, p := range slices.Backward(ended) {
			w.remove(p)
		}
	default:
		me.asleep, me.watch, me.changes, me.leases = true, ids(d.Watch), d.Changes, ids(d.Leases)
	}
}

// next returns the worlds that may follow.
func (w world) next() []world {
	var all []world
	then := func(change func(*world)) {
		n := w.clone()
		change(&n)
		all = append(all, n)
	}
	if w.joined < len(w.script) {
		then(func(n *world) {
			n.queue = append(n.queue, member{id: n.joined, kind: n.script[n.joined]})
			n.joined++
		})
	}
	for i, m := range w.queue {
		switch {
		case m.detached() && !m.expired:
			then(func(n *world) {
				n.queue[i].expired = true
				n.wake(func(o member) bool { return slices.Contains(o.leases, m.id) })
			})
		case m.detached(): // only a waiter removes it
			continue
		case !m.foreign() && !m.in && !m.asleep:
			then(func(n *world) { n.look(i) })
		}
		then(func(n *world) { n.remove(i) }) // it releases the lock, gives up or crashes
	}
	return all
}

// check returns an error if a safety rule is broken, or if a waiter sleeps although it could have the lock.
func (w world) check() error {
	l := w.entries()
	holders := queue.Holders(l)
	for i, m := range w.queue {
		if m.in && i >= holders {
			return fmt.Errorf("%d holds the lock, and Decide does not admit it", m.id)
		}
	}
	for i := range holders {
		for j := range i {
			a, b := l[i].Mode, l[j].Mode
			if a != b || a.Kind == backend.Exclusive || a.Kind == backend.Slots && holders > a.N {
				return fmt.Errorf("%v and %v hold the lock together", a, b)
			}
		}
	}
	awake := func(m member) bool { return !m.foreign() && !m.in && !m.asleep }
	if slices.ContainsFunc(w.queue, awake) {
		return nil // somebody still has to call Decide
	}
	fresh := w.clone()
	fresh.queue = slices.DeleteFunc(fresh.queue, func(m member) bool { return m.expired })
	waits := slices.ContainsFunc(fresh.queue, func(m member) bool { return m.asleep })
	for i, m := range fresh.queue[:queue.Holders(fresh.entries())] {
		if m.asleep || m.foreign() && waits && slices.IndexFunc(w.queue, m.is) >= holders {
			return fmt.Errorf("%d waits as entry %d, and only expired leases are before it", m.id, i)
		}
	}
	return nil
}

// TestExploreAll tries everything that a few entries can do, in each order. Holders must always be compatible,
// and no waiter may miss its turn.
func TestExploreAll(t *testing.T) {
	for _, e := range integration.Variants(explorations) {
		worlds := 0
		for script := range scripts(strings.Fields(e.kinds), e.length) {
			worlds += explore(t, script)
		}
		t.Logf("%d of %s: %d worlds", e.length, e.kinds, worlds)
	}
}

// explore checks all worlds of one script, and counts them.
func explore(t *testing.T, script []string) int {
	seen := map[string]bool{}
	todo := []world{{script: script}}
	for len(todo) > 0 {
		w := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		k := w.key()
		if seen[k] {
			continue
		}
		seen[k] = true
		if err := w.check(); err != nil {
			t.Fatalf("%v: %+v: %v", script, w.queue, err)
		}
		todo = append(todo, w.next()...)
	}
	return len(seen)
}

// scripts yields each sequence of n kinds.
func scripts(kinds []string, n int) func(func([]string) bool) {
	return func(yield func([]string) bool) {
		script := make([]string, n)
		var fill func(int) bool
		fill = func(i int) bool {
			if i == n {
				return yield(slices.Clone(script))
			}
			for _, script[i] = range kinds {
				if !fill(i + 1) {
					return false
				}
			}
			return true
		}
		fill(0)
	}
}
