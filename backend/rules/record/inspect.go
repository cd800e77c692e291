package record

import (
	"context"
	"math"
	"slices"

	"github.com/dlock/dlock/backend"
)

// Inspect returns the state of the named locks, or of all listed locks.
func (e *Engine) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	docs, err := e.documents(ctx, names)
	if err != nil {
		return nil, err
	}
	all := func(context.Context) ([]string, error) { return lockNames(docs), nil }
	return backend.InspectEach(ctx, names, all, func(name string) (backend.Status, error) {
		s, err := e.status(ctx, name, docs[name])
		switch period := docs[PeriodName(name)]; {
		case period.Err != nil:
			s.Problems = append(s.Problems, period.Err.Error())
		case period.Text != nil:
			s.Period = new(period.period())
		}
		return s, err
	})
}

// documents returns the records and periods of the named locks, or of all locks.
func (e *Engine) documents(ctx context.Context, locks []string) (docs map[string]Document, err error) {
	if len(locks) == 0 {
		return e.store.List(ctx)
	}
	var names []string
	for _, lock := range locks {
		if err := backend.CheckName(lock); err != nil {
			return nil, err
		}
		names = append(names, lock, PeriodName(lock))
	}
	if batch, ok := e.store.(BatchLoader); ok {
		return batch.LoadMany(ctx, names)
	}
	docs = map[string]Document{}
	for _, name := range names {
		if docs[name], err = e.store.Load(ctx, name); err != nil {
			return nil, err
		}
	}
	return docs, nil
}

// lockNames returns the sorted names of the locks to which the documents belong.
func lockNames(docs map[string]Document) []string {
	names := make([]string, 0, len(docs))
	for name := range docs {
		lock, _ := LockName(name)
		names = append(names, lock)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// status returns the state of a lock, also with the waiters in the overflow.
func (e *Engine) status(ctx context.Context, name string, doc Document) (s backend.Status, err error) {
	alive := doc.Alive
	var overflow []Entry
	if doc.Overflow {
		if overflow, err = e.overflow.Entries(ctx, name, "", math.MaxInt32); err != nil {
			return s, err
		}
		if doc, err = e.store.Load(ctx, name); err != nil { // again, so that no waiter is missing that was moved meanwhile
			return s, err
		}
	}
	r, err := doc.record(name)
	if err != nil {
		return backend.Status{Name: name, Err: err}, nil
	}
	if r.forgotten {
		r.Fence = 0
	}
	for _, entry := range overflow {
		r.insert(entry, doc.Now)
	}
	r.Expire(doc.Now)
	r.Queue = slices.DeleteFunc(r.Queue, func(w Waiter) bool {
		connected, known := alive[w.Token]
		return known && !connected || w.gone(doc.Now)
	})
	s = r.Status(name, doc.Now)
	for i, w := range r.Queue {
		s.Waiters[i].Alive = alive[w.Token]
	}
	return s, nil
}
