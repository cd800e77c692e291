package backendtest

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/daemon"
)

// The modes without a number.
var (
	Exclusive = backend.Mode{Kind: backend.Exclusive}
	Shared    = backend.Mode{Kind: backend.Shared}
)

// Slots is the mode with at most n holders.
func Slots(n int) backend.Mode { return backend.Mode{Kind: backend.Slots, N: n} }

// Patience is how long a test waits for something that must happen.
const Patience = time.Minute

// Request returns the request that dlock run would send from this process. It outlasts an outage of Patience, and its
// lease needs no renewal, so a slow machine can't fail the test. A test of giving up or of expiry changes Outage or TTL.
func Request(name string, mode backend.Mode) backend.Request {
	self, _ := proc.Get(os.Getpid())
	return backend.Request{
		Name: name, Token: uuid.NewString(), Mode: mode, TTL: time.Hour, Outage: Patience,
		Owner: backend.Owner{Kind: backend.Run, Host: "here", BootID: boottime.BootID(), PID: self.PID, Start: self.Start},
	}
}

// Detached turns req into a request of dlock acquire, with this TTL.
func Detached(req backend.Request, ttl time.Duration) backend.Request {
	req.Detached, req.TTL, req.Owner.Kind = true, ttl, backend.Detached
	return req
}

// NoWait makes req one that fails instead of waiting.
func NoWait(req backend.Request) backend.Request { req.NoWait = true; return req }

// Impatient makes req one of a plain --no-wait, which gives up on a failing service after a second. It is for
// tests whose subject is giving up.
func Impatient(req backend.Request) backend.Request {
	req.NoWait = true
	req.Outage = 0
	return req
}

// MustAcquire takes the lock, and waits for it with Patience unless req does not.
func MustAcquire(t testing.TB, b backend.Backend, req backend.Request) backend.Hold {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	h, err := b.Acquire(ctx, req)
	if err != nil {
		t.Fatalf("acquire %q, %v: %v", req.Name, req.Mode, err)
	}
	return h
}

// MustRelease releases the lock, as if no command had run.
func MustRelease(t testing.TB, h backend.Hold) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	if err := h.Release(ctx, nil); err != nil {
		t.Errorf("release: %v", err)
	}
}

// MustBeBusy asks for a lock with NoWait, and expects it to be busy.
func MustBeBusy(t testing.TB, b backend.Backend, req backend.Request) *backend.BusyError {
	t.Helper()
	h, err := acquireOrWithdraw(t.Context(), b, NoWait(req))
	busy, ok := errors.AsType[*backend.BusyError](err)
	if !ok {
		t.Fatalf("acquire %q, %v: hold %v, error %v; want busy", req.Name, req.Mode, h, err)
	}
	return busy
}

// mustBe checks which error it is.
func mustBe(t testing.TB, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// Waiter is a pending call of Acquire.
type Waiter struct {
	cancel     context.CancelCauseFunc
	done       chan result
	withdrawal *cleanup.Group
}

type result struct {
	hold backend.Hold
	err  error
}

// Wait starts to wait for the lock and returns once the wait has begun. The wait
// ends with the test.
func Wait(t testing.TB, b backend.Backend, req backend.Request) *Waiter {
	t.Helper()
	begun := make(chan struct{})
	begin := sync.OnceFunc(func() { close(begun) })
	req.Waiting = func(backend.Wait) error { begin(); return nil }
	w := Acquire(t, b, req)
	select {
	case <-begun:
	case r := <-w.done:
		t.Fatalf("acquire %q, %v: hold %v, error %v; want a wait", req.Name, req.Mode, r.hold, r.err)
	case <-time.After(Patience):
		t.Fatalf("acquire %q, %v: neither waits nor returns", req.Name, req.Mode)
	}
	return w
}

// Acquire asks for the lock in the background, until it has an answer or the test ends.
func Acquire(t testing.TB, b backend.Backend, req backend.Request) *Waiter {
	ctx, withdrawal := withPatientWithdrawal(t.Context())
	ctx, cancel := context.WithCancelCause(ctx)
	w := &Waiter{cancel, make(chan result, 1), withdrawal}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		h, err := b.Acquire(ctx, req)
		w.done <- result{h, err}
	}()
	t.Cleanup(func() { // before the client is closed
		cancel(nil)
		<-ended
		withdrawal.Wait(ctx)
	})
	return w
}

// withPatientWithdrawal lets a request that ends without its lock keep trying to leave the queue, as it does in dlock.
// Otherwise it would give up after a second, and its entry would stay until it expires.
func withPatientWithdrawal(ctx context.Context) (context.Context, *cleanup.Group) {
	group := new(cleanup.Group)
	return cleanup.With(ctx, cleanup.Scope{Group: group, Outage: Patience}), group
}

// acquireOrWithdraw calls Acquire. After an error, it waits until the request has been withdrawn.
func acquireOrWithdraw(ctx context.Context, b backend.Backend, req backend.Request) (backend.Hold, error) {
	ctx, withdrawal := withPatientWithdrawal(ctx)
	defer withdrawal.Wait(context.WithoutCancel(ctx))
	return b.Acquire(ctx, req)
}

// Cancel ends the wait for a cause.
func (w *Waiter) Cancel(cause error) { w.cancel(cause) }

// Result waits for the end of a wait that may have either outcome.
func (w *Waiter) Result(t testing.TB) (backend.Hold, error) {
	t.Helper()
	r := Receive(t, w.done, "the end of the wait")
	return r.hold, r.err
}

// Err waits for the end of a wait that must fail.
func (w *Waiter) Err(t testing.TB) error {
	t.Helper()
	r := Receive(t, w.done, "the end of the wait")
	if r.err == nil {
		t.Fatal("the waiter got the lock")
	}
	return r.err
}

// Hold waits for the waiter's turn.
func (w *Waiter) Hold(t testing.TB) backend.Hold {
	t.Helper()
	r := Receive(t, w.done, "the waiter's turn")
	if r.err != nil {
		t.Fatalf("waiter: %v", r.err)
	}
	return r.hold
}

func (w *Waiter) hasAnswer() bool { return len(w.done) > 0 }

// StillWaits fails if the waiter has an answer by now.
func (w *Waiter) StillWaits(t testing.TB) {
	t.Helper()
	select {
	case r := <-w.done:
		t.Fatalf("waiter: hold %v, error %v; want it to wait", r.hold, r.err)
	default:
	}
}

// Receive waits for a value with Patience.
func Receive[T any](t testing.TB, from <-chan T, what string) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(Patience):
		t.Fatalf("timed out: %s", what)
		panic("unreachable")
	}
}

// Eventually waits with Patience until done returns true.
func Eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !Poll(Patience, done) {
		t.Fatalf("timed out: %s", what)
	}
}

// Poll calls done until it returns true, or returns false after limit. After a slow call, such as a search of /proc, it
// pauses longer, to leave the processors to other tests.
func Poll(limit time.Duration, done func() bool) bool {
	end := time.Now().Add(limit)
	for {
		start := time.Now()
		if done() {
			return true
		}
		if start.After(end) {
			return false
		}
		time.Sleep(min(max(2*time.Millisecond, 4*time.Since(start)), 50*time.Millisecond))
	}
}

// AwaitServer waits until a server is ready. If it ends or takes too long, the test fails with the server's log.
func AwaitServer(t testing.TB, name string, server *daemon.Daemon, ready func() bool) {
	t.Helper()
	started := Poll(Patience, func() bool {
		select {
		case <-server.Exited():
			t.Fatalf("%s has ended: %s", name, server.Log())
		default:
		}
		return ready()
	})
	if !started {
		t.Fatalf("%s doesn't answer: %s", name, server.Log())
	}
}

// InspectOne inspects one lock, whose holders must be known.
func InspectOne(t testing.TB, b backend.Backend, name string) backend.Status {
	t.Helper()
	list, err := inspectPatiently(t.Context(), b, name)
	if err != nil || len(list) != 1 || list[0].Name != name || list[0].Err != nil {
		t.Fatalf("inspect %q: %+v, %v", name, list, err)
	}
	return list[0]
}

// Secret stands in every password that URLs makes.
const Secret = "hunter2"

// URLs fuzzes the parsing of URLs with parse, which returns the address that messages show. No URL
// makes it panic. Its errors are ErrInvalid. Neither an error nor the address shows anything of the
// password. The address, parsed again, gives itself.
func URLs(f *testing.F, schemes []backend.Scheme, parse func(raw string) (address string, err error)) {
	for i := range schemes {
		for _, end := range []string{
			"h", "h:1", "[::1]:1", "h1,h2:2,h3", "", "h/1", "h/a/b", "h/a@b", "h/%FF", "h/a%01", "h/a%41%20b%3F", "h//", "h/..", "h/main/3", "/s%40x",
			"h/1?db=1", "h?replicas=1", "h?replicas=1;", "h?ca=%zz", "h/d?mode=optimistic&cas=updated_at", "/d?socket=/a%26b%23%0A", "h?recipe=rwlock",
			"h?auth=digest:a:b", "h?token-file=x", "h?x", "h?x=1&y@z", "/d?network=ok", "h?cert=a", "h?tls=true", "h?server-name=s", "h#x",
			"::1", "h1,h2,::1",
		} {
			f.Add(uint8(i), "u:", end)
			f.Add(uint8(i), "", end)
		}
		f.Add(uint8(i), "/", "h")
	}
	f.Fuzz(func(t *testing.T, scheme uint8, user, end string) {
		name := schemes[int(scheme)%len(schemes)].Name
		userIsPath := name == "file" && strings.HasPrefix(user, "/")
		if strings.Contains(user+end, Secret) || userIsPath {
			return
		}
		if user != "" {
			user += url.UserPassword("", "x"+Secret+"@/?#").String() + "@"
		}
		raw := name + "://" + user + end
		address, err := parse(raw)
		if err != nil {
			if !errors.Is(err, backend.ErrInvalid) || strings.Contains(err.Error(), Secret) {
				t.Errorf("%s: %v", raw, err)
			}
			return
		}
		if strings.Contains(address, Secret) {
			t.Errorf("%s is shown as %s", raw, address)
		}
		again, err := parse(address)
		if errors.Is(err, backend.ErrInvalid) && hasMisreadIPv6(raw, address) {
			return
		}
		if err != nil || again != address {
			t.Errorf("%s is shown as %s, which is parsed as %s, %v", raw, address, again, err)
		}
	})
}

var hostWithColon = regexp.MustCompile(`[/,@]\[([^/,]*:[^/,]*)\]:\d`)

// hasMisreadIPv6 reports whether a host that has no brackets in raw is shown in brackets, but is no IP address.
// For example, ::1 becomes [:]:1. Such a URL stays valid, because its other hosts may work (docs/reference/urls.md).
func hasMisreadIPv6(raw, address string) bool {
	for _, match := range hostWithColon.FindAllStringSubmatch(address, -1) {
		if host := match[1]; net.ParseIP(host) == nil && strings.Contains(raw, host+":") {
			return true
		}
	}
	return false
}
