package redlock

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/dlock/dlock/backend/internal/rediscommon"
)

const (
	shortestPoll = 50 * time.Millisecond // between two takes if no server announces the release
	longestPoll  = 250 * time.Millisecond
	longestWait  = 5 * time.Second // between two takes otherwise, since an announcement may get lost
)

// waiter decides when a waiter tries again. Each server announces a release to all waiters.
type waiter struct {
	life       context.Context // of the subscriptions; it ends when Acquire returns
	messages   chan string     // announced releases; nil before the first wait
	changes    chan int        // of subscribed
	subscribed int             // number of servers
	announced  map[string]int  // by how many servers, for each release
	holders    []lease         // at the last try, or nil if no majority named them
	took       time.Duration   // that the last try took
}

// Wait waits until a majority of the servers announces a release, or until the lease of the holder ends.
func (c *acquisition) Wait(ctx context.Context) error {
	if c.messages == nil {
		c.subscribe()
	}
	steady := c.subscribed // subscriptions that have not ended since the last try
	timer := time.NewTimer(c.pause())
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timer.C:
			return nil
		case change := <-c.changes:
			c.subscribed += change
			steady += min(change, 0)
			if c.subscribed < c.b.majority() {
				timer.Reset(c.pause())
			} else if steady < c.b.majority() {
				return nil // the announcement of a release may have been missed
			}
		case message := <-c.messages:
			token, waiters, _ := strings.Cut(message, " ")
			if c.hear(token) == c.b.majority() {
				timer.Reset(c.turn(waiters))
			}
		}
	}
}

// hear notes an announcement, and returns how many servers have made it.
func (w *waiter) hear(token string) int {
	const remembered = 1000
	if w.announced == nil || len(w.announced) > remembered {
		w.announced = map[string]int{}
	}
	w.announced[token]++
	return w.announced[token]
}

// turn returns a random time that a waiter leaves to the others. If all waiters asked at once, each would get
// the lock on some servers, and none a majority.
func (w *waiter) turn(waiters string) time.Duration {
	n, _ := strconv.Atoi(waiters)
	if n > 1_000_000 { // Valkey 9.1 reports such a number for some small crowds, such as 8 or 16 subscribers
		n = 16
	}
	others := max(n, 1) - 1
	return min(rand.N(time.Duration(others)*w.took+1), longestPoll)
}

// pause returns how long to wait without an announcement.
func (c *acquisition) pause() time.Duration {
	left, announces := longestWait, len(c.holders) > 0
	for _, l := range c.holders {
		left, announces = min(left, l.left), announces && !l.quiet
	}
	if !announces || left < 0 || c.subscribed < c.b.majority() {
		return shortestPoll + rand.N(longestPoll-shortestPoll)
	}
	return left + rand.N(shortestPoll)
}

func (c *acquisition) subscribe() {
	c.messages, c.changes = make(chan string), make(chan int)
	channel := rediscommon.SideKey(c.keys[keyMeta], "c") // as in lua/leases.lua
	for _, s := range c.b.servers {
		go s.Subscribe(c.life, channel, c.messages, c.changes)
	}
}
