package mysql

import (
	"context"
	"sync"
	"time"
)

// How many holders and waiters of a process have a dedicated connection.
const (
	dedicatedHolders = 4
	dedicatedWaiters = 8
)

// holders counts the holders with a dedicated connection. The others renew through the pool, see marks.
type holders struct {
	byName sync.Map // one *hold of each lock, without transactions

	mu    sync.Mutex
	count int
}

// reserve counts another dedicated connection, and reports whether the limit allowed that.
func (all *holders) reserve(limit int) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.count >= limit {
		return false
	}
	all.count++
	return true
}

// free undoes reserve.
func (all *holders) free() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.count--
}

// withLock is withHolder, but uses the connection of this process's holder of the lock. Credentials such as those of IAM may have
// expired since that was opened.
func (b *Backend) withLock(ctx context.Context, name string, do request) error {
	if h, ok := b.holders.byName.Load(name); ok {
		return h.(*hold).with(ctx, 0, do)
	}
	return b.withHolder(ctx, do)
}

// The first waiter of a local queue looks at its lock every pollPause. Each other local queue adds pollShare, which limits the
// load on the server.
const (
	pollPause = 500 * time.Millisecond
	pollShare = 5 * time.Millisecond
)

// waiters hands out the dedicated connections, on which waiters wait in the server's queue. Further waiters queue inside the
// process, where only the first one of each lock sends requests.
type waiters struct {
	dedicated chan struct{} // contains a value for each dedicated connection

	mu     sync.Mutex
	queues map[string]*localQueue
}

// localQueue has the waiters for one lock that have no dedicated connection.
type localQueue struct {
	members int           // guarded by the mutex of waiters
	first   chan struct{} // contains a value while a member is the first
	changed chan struct{} // lets the first one look at once
}

// place is the state of one waiter. The zero value has neither a connection nor a local queue.
type place struct {
	dedicated bool
	queue     *localQueue
	first     bool
}

// dedicate gives the waiter a dedicated connection if one is left, and if no earlier waiter for the lock needs it.
func (w *waiters) dedicate(name string, p *place) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queues[name] != nil {
		return
	}
	select {
	case w.dedicated <- struct{}{}:
		p.dedicated = true
	default:
	}
}

// wait waits in the local queue until the waiter has a dedicated connection, or must look at the lock.
func (w *waiters) wait(ctx context.Context, name string, p *place) {
	pause := w.join(name, p)
	if !p.first {
		select {
		case p.queue.first <- struct{}{}:
			p.first = true
		case <-ctx.Done():
			return
		}
	}
	select {
	case w.dedicated <- struct{}{}:
		w.leave(name, p)
		p.dedicated = true
	case <-p.queue.changed:
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// join adds the waiter to the local queue, unless it is there. It returns the time between two looks at the lock.
func (w *waiters) join(name string, p *place) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queues[name] == nil {
		w.queues[name] = &localQueue{first: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
	}
	if p.queue == nil {
		p.queue = w.queues[name]
		p.queue.members++
	}
	return pollPause + time.Duration(len(w.queues))*pollShare
}

// leave gives up the dedicated connection, or the place in the local queue.
func (w *waiters) leave(name string, p *place) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.dedicated {
		<-w.dedicated
	}
	if p.first {
		<-p.queue.first
	}
	if p.queue != nil {
		p.queue.members--
		if p.queue.members == 0 {
			delete(w.queues, name)
		}
	}
	*p = place{}
}

// notify lets the first waiter of the local queue look at the lock.
func (w *waiters) notify(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if q := w.queues[name]; q != nil {
		select {
		case q.changed <- struct{}{}:
		default:
		}
	}
}
