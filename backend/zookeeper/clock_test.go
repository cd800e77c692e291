package zookeeper

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew"
)

func at(seconds float64) boottime.Instant {
	return boottime.Instant(0).Add(time.Hour + time.Duration(seconds*float64(time.Second)))
}

// TestClock checks a session of 10 s that connects (c), and whose pings (p) and writes (w) are answered.
func TestClock(t *testing.T) {
	t.Parallel()
	type step struct {
		what byte
		at   float64
	}
	for _, tt := range []struct {
		name  string
		steps []step
		ends  float64 // when the session may end
	}{
		{"a connection counts at once", []step{{'c', 1}}, 11},
		{"a write does not count itself", []step{{'c', 0}, {'w', 2.5}}, 10},
		{"the one before the last does", []step{{'c', 0}, {'w', 2.5}, {'w', 5}}, 12.5},
		{"and so on", []step{{'c', 0}, {'w', 2.5}, {'w', 5}, {'w', 7.5}}, 15},
		{"answers without writes prove nothing", []step{{'c', 0}, {'p', 3.3}, {'p', 6.6}, {'p', 9.9}}, 10},
		{"a write proves what was long before it", []step{{'c', 0}, {'p', 3.3}, {'p', 6.6}, {'w', 9.5}}, 16.6},
		{"and nothing that was just before it", []step{{'c', 0}, {'p', 3.3}, {'p', 6.6}, {'p', 8.9}, {'w', 9}}, 13.3},
		{"writes in a row", []step{{'c', 0}, {'w', 3}, {'w', 3.1}, {'w', 3.2}}, 10},
		{"a new connection starts anew", []step{{'c', 0}, {'p', 1}, {'c', 3}, {'w', 3.1}, {'w', 4}}, 13},
		{"a late renewal never shortens", []step{{'c', 0}, {'w', 4}, {'w', 8}, {'w', 8.5}}, 14},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var c clock
			for _, s := range tt.steps {
				switch s.what {
				case 'c':
					c.connected(at(s.at), 10*time.Second)
				case 'p':
					c.heard(at(s.at))
				case 'w':
					c.heard(at(s.at))
					c.wrote(at(s.at))
				}
			}
			if got := c.base.Add(c.granted); got != at(tt.ends) {
				t.Errorf("the session may end %v too late", got.Sub(at(tt.ends)))
			}
			// The margin does not depend on the rest of the lease, since the clocks differed for all of it.
			lease := c.lease(at(tt.ends - 6))
			if margin := at(tt.ends).Sub(lease.Deadline()); margin < 100*time.Millisecond-time.Microsecond || margin > 101*time.Millisecond {
				t.Errorf("the deadline is %v before the end, want 1 %% of 10s", margin)
			}
			if lease.Every <= 2500*time.Millisecond || lease.Every > 2700*time.Millisecond {
				t.Errorf("renewed every %v, want a little more than a quarter of the timeout", lease.Every)
			}
		})
	}
}

func TestClockOfALongWaitStaysSmall(t *testing.T) {
	t.Parallel()
	var c clock
	c.connected(at(0), 10*time.Second)
	for i := range 100_000 {
		c.heard(at(float64(i)))
	}
	if n := len(c.answered); n > 1000 {
		t.Errorf("%d frames are remembered", n)
	}
	last := at(100_000)
	c.wrote(last)
	if left := c.base.Add(c.granted).Sub(last); left < 4*time.Second {
		t.Errorf("%v are left after a long wait, want about 5/12 of the timeout at least", left)
	}
}

// stallingServer answers the first renewal late, and all others at once.
type stallingServer struct {
	mu    sync.Mutex // renewals overlap
	clock clock
	stall time.Duration
}

func bubbleNow() boottime.Instant { return boottime.Instant(time.Now().UnixNano()) }

func (s *stallingServer) write(delay time.Duration) backend.Lease {
	sent := bubbleNow()
	time.Sleep(delay)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock.heard(sent)
	s.clock.wrote(sent)
	return s.clock.lease(sent)
}

func (s *stallingServer) Renew(context.Context) (backend.Lease, error) {
	s.mu.Lock()
	delay := s.stall
	s.stall = 0
	s.mu.Unlock()
	return s.write(delay), nil
}

// The leader falls silent just before a renewal. The followers miss it after 10 s, and then need an election on a busy machine.
func TestDefaultTTLOutlastsASilentLeader(t *testing.T) {
	t.Parallel()
	const timeout, grace, replaced = 30 * time.Second, 5 * time.Second, 13500 * time.Millisecond
	var c clock
	now := at(0)
	c.connected(now, timeout)
	for range 20 {
		c.heard(now)
		c.wrote(now)
		lease := c.lease(now)
		now = now.Add(lease.Every)
		if left := lease.StopAt(grace).Sub(now); left < replaced {
			t.Fatalf("the job is stopped after %v of silence, want at least %v", left, replaced)
		}
	}
}

// The lease after a wait has 5/12 to 3/4 of the timeout, depending on when the client library has sent its pings.
func TestLeaseAfterAnyWaitSurvivesASlowRenewal(t *testing.T) {
	t.Parallel()
	const timeout, ping = 30 * time.Second, 10 * time.Second
	for wait := time.Duration(0); wait < timeout; wait += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			s, began := &stallingServer{stall: 4500 * time.Millisecond}, bubbleNow()
			s.clock.connected(began, timeout)
			for at := ping; at <= wait; at += ping {
				s.clock.heard(began.Add(at))
			}
			time.Sleep(wait)
			k := renew.Keep(s, s.write(0), renew.Config{Grace: 10 * time.Second, Now: bubbleNow})
			defer k.Stop()
			select {
			case loss := <-k.Lost():
				t.Errorf("after a wait of %v: %v", wait, loss.Err)
				time.Sleep(timeout) // the renewal ends
			case <-time.After(3 * timeout):
			}
		})
	}
}
