//go:build testall

package redlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// use opens the service until the test ends.
func use(t testing.TB, addrs []string) *Backend {
	t.Helper()
	b := open(t, addrs, "", "dlock")
	t.Cleanup(func() { b.Close() })
	return b
}

func requestFor(ttl time.Duration) backend.Request {
	r := backendtest.Request("j", backendtest.Exclusive)
	r.TTL = ttl
	return r
}

func mustRenew(t testing.TB, h backend.Hold) {
	t.Helper()
	if _, err := h.Renew(t.Context()); err != nil {
		t.Errorf("renewal: %v", err)
	}
}

func (s servers) eventuallyFree(t testing.TB) {
	t.Helper()
	backendtest.Eventually(t, "no server has the lock", func() bool { return strings.Join(s.tokens(t), "") == "" })
}

func (s servers) eventuallyHeld(t testing.TB) {
	t.Helper()
	backendtest.Eventually(t, "all servers have the lock", func() bool { return !slices.Contains(s.tokens(t), "") })
}

// renewUntilHeld renews a lock as a job does. One renewal only restores it on the servers that answer soon after the majority.
func (s servers) renewUntilHeld(t *testing.T, h backend.Hold) {
	t.Helper()
	backendtest.Eventually(t, "all servers have the lock", func() bool {
		mustRenew(t, h)
		return !slices.Contains(s.tokens(t), "")
	})
}

// loseData deletes all data of some servers.
func (s servers) loseData(t testing.TB, which ...int) {
	t.Helper()
	for _, i := range which {
		if err := s[i].Client().FlushAll(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
	}
}

// behindRelays puts a relay before each server.
func behindRelays(t *testing.T, s servers) (relays []*relay.Relay, addrs []string) {
	t.Helper()
	for _, server := range s {
		r := relay.New(t, server.Addr())
		relays, addrs = append(relays, r), append(addrs, r.Addr())
	}
	return relays, addrs
}

// TestTwoDeadOfFive: the lock works, no request waits for the dead servers, and the user learns about them. A
// request to one server may take two seconds, so a median of a tenth of the TTL would show a wait.
func TestTwoDeadOfFive(t *testing.T) {
	t.Parallel()
	const ttl, rounds = 8 * time.Second, 20
	for name, dead := range map[string]func() []string{
		"closed port": func() []string { return []string{daemon.ClosedAddr(t), daemon.ClosedAddr(t)} },
		"unresolvable": func() []string {
			return []string{daemon.UnknownHost("one") + ":6379", daemon.UnknownHost("two") + ":6379"}
		},
		"stopped": func() []string {
			s := start(t, 2)
			for _, server := range s {
				server.Stop()
				t.Cleanup(server.Cont)
			}
			return s.addrs()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, 3)
			addrs := append(dead(), s.addrs()...)
			took := map[string][]time.Duration{}
			timed := func(what string, do func() error) {
				began := time.Now()
				if err := do(); err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				took[what] = append(took[what], time.Since(began))
			}
			for range rounds { // each round is like a new process
				b := open(t, addrs, "", "dlock")
				var h backend.Hold
				timed("acquire", func() (err error) { h, err = b.Acquire(t.Context(), backendtest.NoWait(requestFor(ttl))); return err })
				timed("renew", func() error { _, err := h.Renew(t.Context()); return err })
				timed("release", func() error { return h.Release(t.Context(), nil) })
				timed("close", b.Close)
			}
			for what, list := range took {
				if slices.Sort(list); list[rounds/2] >= ttl/10 {
					t.Errorf("%s takes %v", what, list[rounds/2])
				}
			}
			s.eventuallyFree(t)

			b, details := use(t, addrs), make(chan string, 10)
			b.opts.Detail = func(msg string) { details <- msg }
			h := backendtest.MustAcquire(t, b, requestFor(ttl))
			named := backendtest.Receive(t, details, "the first dead server") + backendtest.Receive(t, details, "the second one")
			for _, addr := range addrs[:2] {
				if host, _, _ := strings.Cut(addr, ":"); !strings.Contains(named, addr) && !strings.Contains(named, host+" cannot be resolved") {
					t.Errorf("%s is missing in %s", addr, named)
				}
			}
			backendtest.MustRelease(t, h)
			if s := backendtest.InspectOne(t, b, "j"); len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "2 of the 5") {
				t.Errorf("problems %q", s.Problems)
			}
		})
	}
}

// TestThreeDeadOfFive: nobody gets the lock without a majority, and the other servers keep nothing.
func TestThreeDeadOfFive(t *testing.T) {
	t.Parallel()
	s := start(t, 2)
	b := use(t, append(s.addrs(), daemon.ClosedAddr(t), daemon.ClosedAddr(t), daemon.ClosedAddr(t)))
	backendtest.Eventually(t, "an error that counts the dead servers", func() bool { // a busy machine adds some
		_, err := b.Acquire(t.Context(), backendtest.Impatient(requestFor(time.Minute)))
		if !errors.Is(err, backend.ErrUnavailable) {
			t.Errorf("acquire: %v", err)
		}
		return strings.Contains(err.Error(), "3 of the 5")
	})
	s.eventuallyFree(t)
	ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
	defer cancel()
	if _, err := b.Acquire(ctx, requestFor(time.Minute)); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("acquire with a wait: %v", err)
	}
	if _, err := b.Inspect(t.Context(), "j"); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("inspect: %v", err)
	}
	s.eventuallyFree(t)
}

// TestBusyLockWithFarServers lets the near servers answer long before the far ones. A majority works, so the lock is
// busy, and the service is available.
func TestBusyLockWithFarServers(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ near, far, down int }{{2, 2, 0}, {1, 1, 1}, {2, 2, 1}} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			t.Parallel()
			s := start(t, tt.near+tt.far+tt.down)
			relays, addrs := behindRelays(t, s)
			for _, r := range relays[:tt.down] {
				r.Refuse()
			}
			backendtest.MustAcquire(t, use(t, addrs), requestFor(time.Minute))
			for _, r := range relays[tt.down+tt.near:] {
				r.Distance(2 * lateLimit)
			}
			_, err := use(t, addrs).Acquire(t.Context(), backendtest.Impatient(requestFor(time.Minute)))
			if _, busy := errors.AsType[*backend.BusyError](err); !busy {
				t.Errorf("got %v, want busy", err)
			}
		})
	}
}

// TestSlowServers: a majority that takes too long for the lease does not count.
func TestSlowServers(t *testing.T) {
	t.Parallel()
	s := start(t, 5)
	relays, addrs := behindRelays(t, s)
	delay := func(d time.Duration) {
		for _, r := range relays {
			r.Delay(d)
		}
	}
	b := use(t, addrs)
	for _, tt := range []struct {
		ttl, delay time.Duration // each way
		works      bool
	}{
		{time.Second, 350 * time.Millisecond, false},
		{20 * time.Second, 120 * time.Millisecond, true},
	} {
		delay(tt.delay)
		before := boottime.Now()
		h, err := b.Acquire(t.Context(), backendtest.Impatient(requestFor(tt.ttl)))
		if tt.works != (err == nil) || err != nil && !errors.Is(err, backend.ErrUnavailable) {
			t.Errorf("a delay of %v and a lease of %v: %v", tt.delay, tt.ttl, err)
		}
		if err == nil {
			if l := h.Grant().Lease; l.Sent < before || boottime.Now() >= l.Deadline() {
				t.Errorf("the lease has ended: %+v", l)
			}
			backendtest.MustRelease(t, h)
		}
		delay(0)
		s.eventuallyFree(t)
	}
	h := backendtest.MustAcquire(t, b, requestFor(time.Second))
	delay(500 * time.Millisecond)
	if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrUnavailable) && !errors.Is(err, backend.ErrLost) {
		t.Errorf("a renewal that takes as long as the lease: %v", err)
	}
}

// TestStoppedProcess stops the process during a request, until most of the lease has passed.
func TestStoppedProcess(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	stopped := time.Duration(0)
	b.clock = func() boottime.Instant {
		stopped += 25 * time.Second
		return boottime.Now().Add(stopped)
	}
	_, err := b.Acquire(t.Context(), backendtest.Impatient(requestFor(30*time.Second)))
	if !errors.Is(err, backend.ErrUnavailable) || !strings.Contains(err.Error(), "longer --ttl") {
		t.Errorf("acquire: %v", err)
	}
	s.eventuallyFree(t)
	b.clock = boottime.Now
	h := backendtest.MustAcquire(t, b, requestFor(30*time.Second))
	stopped = 0
	b.clock = func() boottime.Instant {
		stopped += 31 * time.Second
		return boottime.Now().Add(stopped)
	}
	if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("a renewal that returns after the lease: %v", err)
	}
}

// TestLostData: servers that were restarted without their data get the lock again, but only if a majority still
// has it. Otherwise another client may hold it already.
func TestLostData(t *testing.T) {
	t.Parallel()
	s := start(t, 5)
	b, req := use(t, s.addrs()), requestFor(time.Minute)
	h := backendtest.MustAcquire(t, b, req)
	s.eventuallyHeld(t)
	s.loseData(t, 0, 3)
	s.renewUntilHeld(t, h)
	one := backendtest.InspectOne(t, b, "j")
	if len(one.Holders) != 1 || one.Holders[0].Owner != req.Owner || one.Fence != h.Grant().Fence {
		t.Errorf("inspect: %+v", one)
	}
	s.loseData(t, 1, 2, 4)
	for range 3 {
		if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrLost) {
			t.Errorf("renewal after a majority lost the lock: %v", err)
		}
	}
	if got := s.tokens(t); got[1]+got[2]+got[4] != "" {
		t.Errorf("the lock came back: %q", got)
	}
}

// TestMinorityLost: one server has lost the lock, and two do not answer. So nobody can know whether a majority
// has it, and the holder may try again until its lease ends.
func TestMinorityLost(t *testing.T) {
	t.Parallel()
	s := start(t, 5)
	relays, addrs := behindRelays(t, s)
	h := backendtest.MustAcquire(t, use(t, addrs), requestFor(time.Minute))
	s.eventuallyHeld(t)
	s.loseData(t, 0)
	for _, r := range relays[1:3] {
		r.Refuse()
	}
	if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrUnavailable) || errors.Is(err, backend.ErrLost) {
		t.Errorf("renewal: %v", err)
	}
	if got := s.tokens(t)[0]; got != "" {
		t.Errorf("the first server got the lock again without a majority: %q", got)
	}
	for _, r := range relays[1:3] {
		r.Pass()
	}
	backendtest.Eventually(t, "the lock is renewed and the first server has it again", func() bool {
		_, err := h.Renew(t.Context())
		return err == nil && s.tokens(t)[0] != ""
	})
	backendtest.MustRelease(t, h)
	s.eventuallyFree(t)
}

// TestFencingTokensGrow: servers lose their data or connections, and are slow, one at a time.
func TestFencingTokensGrow(t *testing.T) {
	t.Parallel()
	s := start(t, 5)
	relays, addrs := behindRelays(t, s)
	b, last := use(t, addrs), uint64(0)
	for i := range 40 {
		switch victim := rand.N(len(s)); i % 4 {
		case 0:
			s.loseData(t, victim)
		case 1:
			relays[victim].Delay(20 * time.Millisecond)
		case 2:
			relays[victim].Cut()
		case 3:
			relays[victim].Pass()
		}
		h := backendtest.MustAcquire(t, b, requestFor(10*time.Second))
		if f := h.Grant().Fence; f <= last {
			t.Fatalf("round %d: fencing token %d after %d", i, f, last)
		} else {
			last = f
		}
		backendtest.MustRelease(t, h)
	}
}

// TestSplitVotes: two other clients have two servers each. Nobody has the lock, but nobody can get it.
func TestSplitVotes(t *testing.T) {
	t.Parallel()
	s := start(t, 5)
	b := use(t, s.addrs())
	for i, other := range []string{"x", "x", "y", "y"} {
		if err := s[i].Client().Set(t.Context(), lockKey, other, time.Hour).Err(); err != nil {
			t.Fatal(err)
		}
	}
	backendtest.MustBeBusy(t, b, requestFor(time.Minute))
	backendtest.Eventually(t, "the fifth server is free", func() bool { return s.tokens(t)[4] == "" })
	w := backendtest.Wait(t, b, requestFor(time.Minute))
	for _, i := range []int{0, 2} {
		redistest.Do(t, s[i].Client(), "del", lockKey)
	}
	backendtest.MustRelease(t, w.Hold(t))
	s.loseData(t, 1, 3)
	s.eventuallyFree(t)
}

// TestSimultaneousRequests: clients that ask at the same moment split the votes, and try again at random times.
// So one of them gets the lock, even if nobody waits.
func TestSimultaneousRequests(t *testing.T) {
	t.Parallel()
	s := start(t, 5)
	var clients []*Backend
	for range 4 {
		clients = append(clients, use(t, s.addrs()))
	}
	granted := 0
	for range 10 {
		holds := make(chan backend.Hold, len(clients))
		var all sync.WaitGroup
		for _, b := range clients {
			all.Go(func() {
				h, err := b.Acquire(t.Context(), backendtest.NoWait(requestFor(time.Minute)))
				if err == nil {
					holds <- h
				} else if _, busy := errors.AsType[*backend.BusyError](err); !busy {
					t.Errorf("acquire: %v", err)
				}
			})
		}
		all.Wait()
		if len(holds) > 1 {
			t.Fatalf("%d holders", len(holds))
		}
		for granted += len(holds); len(holds) > 0; {
			backendtest.MustRelease(t, <-holds)
		}
		s.eventuallyFree(t)
	}
	if granted < 5 {
		t.Errorf("only %d of 10 rounds had a holder", granted)
	}
}

// TestSubscriptionsBreak: the announcements of a release reach no waiter, since all subscriptions have just ended.
func TestSubscriptionsBreak(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	h := backendtest.MustAcquire(t, b, requestFor(time.Hour))
	w := backendtest.Wait(t, b, requestFor(time.Hour))
	for _, server := range s {
		client := server.Client()
		backendtest.Eventually(t, "the waiter subscribes", func() bool {
			return len(client.PubSubChannels(t.Context(), "*").Val()) == 1
		})
	}
	for _, server := range s {
		if n := server.Client().ClientKillByFilter(t.Context(), "type", "pubsub").Val(); n != 1 {
			t.Errorf("%d subscriptions ended, want 1", n)
		}
	}
	backendtest.MustRelease(t, h)
	released := time.Now()
	backendtest.MustRelease(t, w.Hold(t))
	if waited := time.Since(released); waited > longestWait/2 {
		t.Errorf("the waiter got the free lock after %v", waited)
	}
}

// TestServersMissTheRelease: two servers do not get the release at first, and are asked again.
func TestServersMissTheRelease(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*relay.Relay){"refused": (*relay.Relay).Refuse, "lost": (*relay.Relay).Hole} {
		t.Run(name, func(t *testing.T) {
			s := start(t, 5)
			relays, addrs := behindRelays(t, s)
			h := backendtest.MustAcquire(t, use(t, addrs), requestFor(time.Hour))
			s.eventuallyHeld(t)
			for _, r := range relays[:2] {
				fail(r)
			}
			backendtest.MustRelease(t, h)
			if slices.Contains(s.tokens(t)[:2], "") {
				t.Error("the release arrived in spite of the fault")
			}
			for _, r := range relays[:2] {
				r.Pass()
			}
			s.eventuallyFree(t)
		})
	}
}

// TestExpiry: the key of the lock expires with the lease on every server, also after a renewal and after the
// loss of data.
func TestExpiry(t *testing.T) {
	t.Parallel()
	s := start(t, 5)
	const ttl = 1000 * time.Second
	h := backendtest.MustAcquire(t, use(t, s.addrs()), requestFor(ttl))
	for _, after := range []string{"take", "renewal", "loss of data"} {
		if after == "loss of data" {
			s.loseData(t, 0, 3)
		}
		if after != "take" {
			s.renewUntilHeld(t, h)
		}
		s.eventuallyHeld(t)
		for i, server := range s {
			if left := server.Client().PTTL(t.Context(), lockKey).Val(); left <= ttl-backendtest.Patience || left > ttl {
				t.Errorf("after the %s, server %d keeps the key for %v", after, i, left)
			}
		}
	}
	backendtest.MustRelease(t, h)
}

// TestForgottenScripts: servers forget scripts when they are restarted.
func TestForgottenScripts(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	forget := func() {
		for _, server := range s {
			if err := server.Client().ScriptFlush(t.Context()).Err(); err != nil {
				t.Fatal(err)
			}
		}
	}
	h := backendtest.MustAcquire(t, use(t, s.addrs()), requestFor(time.Minute))
	forget()
	mustRenew(t, h)
	forget()
	backendtest.MustRelease(t, h)
	s.eventuallyFree(t)
}

// TestLateRequests: requests of a token arrive after later requests of the same token, and must change nothing.
func TestLateRequests(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		late    func(c *client, attempt int64) request[struct{}]
		release bool // before the late request arrives
	}{
		{"a take after the release", func(c *client, attempt int64) request[struct{}] {
			return func(ctx context.Context, s *server) (struct{}, error) {
				_, err := c.take(ctx, s, take{Attempt: attempt})
				return struct{}{}, err
			}
		}, true},
		{"the release of a failed take after the next take", func(c *client, attempt int64) request[struct{}] {
			return c.release(attempt, 0, nil)
		}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := start(t, 3)
			relays, addrs := behindRelays(t, s)
			slow, fast, req := use(t, addrs), use(t, s.addrs()), requestFor(time.Minute)
			backendtest.InspectOne(t, slow, "j") // connects
			c, err := slow.client(req.Name, claim{Token: req.Token, TTL: req.TTL, Owner: req.Owner, mode: req.Mode})
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range relays {
				r.HoldRequests()
			}
			round := send(slow, slow.servers, backendtest.Patience, tt.late(&c, c.attempt()))
			h := backendtest.MustAcquire(t, fast, req)
			s.eventuallyHeld(t)
			want := req.Token
			if tt.release {
				backendtest.MustRelease(t, h)
				s.eventuallyFree(t)
				want = ""
			}
			for _, r := range relays {
				r.Pass()
			}
			for range s {
				if a := backendtest.Receive(t, round.answers, "an answer"); !errors.Is(a.err, backend.ErrLost) {
					t.Errorf("%s: %v", a.Address(), a.err)
				}
			}
			for i, token := range s.tokens(t) {
				if token != want {
					t.Errorf("server %d has the token %q, want %q", i, token, want)
				}
			}
		})
	}
}
