package mysql

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

const (
	marksPause = idleLimit / 3 // between two statements that keep the connection open
	marksBatch = 200           // named locks in one statement
)

// marks keeps the named locks of all holders without a dedicated connection on one connection. Like a dedicated one, it loses
// them when it breaks, and each holder gets them again with its next renewal.
type marks struct {
	wake chan struct{} // starts the next round

	mu      sync.Mutex
	holders map[string]marked // by token
	asked   map[string]bool   // named locks to take in the next round
	round   chan struct{}     // closed after the next round; nil unless keepMarks runs
}

// marked are the named locks of one holder. They end with its lease.
type marked struct {
	names []string
	until boottime.Instant
}

// mark asks for the named locks of a holder that has just got or renewed its lease.
func (b *Backend) mark(token string, names []string, until boottime.Instant) {
	m := &b.marks
	m.mu.Lock()
	defer m.mu.Unlock()
	_, renewed := m.holders[token]
	m.holders[token] = marked{names, until}
	for _, name := range names {
		m.asked[name] = true
	}
	if m.round == nil {
		m.round = make(chan struct{})
		go b.keepMarks()
	}
	if !renewed { // renewals can wait for the next ping
		m.startRound()
	}
}

// unmark gives up the named locks of a holder. The channel is closed when they are free, or the connection has failed.
func (m *marks) unmark(token string) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.holders, token)
	if m.round == nil {
		done := make(chan struct{})
		close(done)
		return done
	}
	m.startRound()
	return m.round
}

func (m *marks) startRound() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// inUse reports whether there are holders without a dedicated connection.
func (m *marks) inUse() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.holders) > 0
}

// nextRound returns the named locks to take and to release, and the channel to close afterwards. It reports whether another
// round follows.
func (m *marks) nextRound(now boottime.Instant, taken map[string]bool) (take, release []string, done chan<- struct{}, more bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.holders, func(_ string, h marked) bool { return h.until <= now })
	wanted := map[string]bool{}
	for _, h := range m.holders {
		for _, name := range h.names {
			wanted[name] = true
		}
	}
	take = slices.DeleteFunc(slices.Collect(maps.Keys(m.asked)), func(name string) bool { return !wanted[name] || taken[name] })
	release = slices.DeleteFunc(slices.Collect(maps.Keys(taken)), func(name string) bool { return wanted[name] })
	clear(m.asked)
	done, m.round = m.round, nil
	if more = len(wanted)+len(release) > 0; more {
		m.round = make(chan struct{})
	}
	return take, release, done, more
}

// keepMarks runs while there are holders without a dedicated connection.
func (b *Backend) keepMarks() {
	c := markConn{b: b, taken: map[string]bool{}}
	defer c.close()
	ticks := time.NewTicker(marksPause)
	defer ticks.Stop()
	for tick := false; ; {
		take, release, done, more := b.marks.nextRound(b.clock(), c.taken)
		if err := c.update(take, release, tick); err != nil {
			c.close()
		}
		close(done)
		if !more {
			return
		}
		select {
		case <-b.marks.wake:
			tick = false
		case <-ticks.C:
			tick = true
			go b.pingIdle()
		}
	}
}

// markConn is the connection of marks.
type markConn struct {
	b     *Backend
	s     *session // nil until a named lock is needed
	taken map[string]bool
}

// update takes and releases named locks. With ping, it also checks that the server is still the primary.
func (c *markConn) update(take, release []string, ping bool) (err error) {
	ctx, cancel := retry.WithTimeout(context.Background(), retry.LongTimeout)
	defer cancel()
	if c.s == nil && len(take) > 0 {
		c.s, err = c.b.connect(ctx)
	}
	if c.s == nil {
		return err
	}
	for names := range slices.Chunk(release, marksBatch) {
		if _, err := c.s.callEach(ctx, "RELEASE_LOCK(?)", names); err != nil {
			return err
		}
		for _, name := range names {
			delete(c.taken, name)
		}
	}
	for names := range slices.Chunk(take, marksBatch) {
		got, err := c.s.callEach(ctx, "GET_LOCK(?, 0)", names)
		if err != nil {
			return err
		}
		for i, name := range names {
			if got[i].granted() { // otherwise a waiter has it, and the holder wakes that one
				c.taken[name] = true
			}
		}
	}
	if ping {
		return c.s.refuseReplica(ctx)
	}
	return nil
}

func (c *markConn) close() {
	c.s.close()
	c.s = nil
	clear(c.taken)
}
