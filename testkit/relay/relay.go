// Package relay stands between clients and a server in tests, and does to their
// connections what networks do.
package relay

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/daemon"
)

// Relay passes connections on to one server until it is told to do something else. The
// last order counts, for open connections and for new ones.
type Relay struct {
	t         testing.TB
	addr      string
	upstream  atomic.Pointer[string]
	awaits    atomic.Bool  // see AwaitServer
	requests  atomic.Int64 // see Requests
	intercept atomic.Pointer[func(Request)]

	mu       sync.Mutex
	listener net.Listener // nil while the relay refuses
	links    map[*link]bool
	order    order
	changed  chan struct{} // closed when another order is given
}

// order says what happens to data.
type order struct {
	given time.Time
	hole  bool             // it is lost
	delay [2]time.Duration // on each Way
	dial  time.Duration    // that a new connection takes
	rate  int              // kilobytes in a second, each way; 0 means no limit
	holds func() bool      // reports whether to keep a reply; may be nil
}

// New starts a relay to upstream, host:port. It ends with the test.
func New(t testing.TB, upstream string) *Relay {
	t.Helper()
	for range 10 {
		// Not any port: see daemon.FreePort about those of clients.
		r := &Relay{t: t, addr: fmt.Sprintf("127.0.0.1:%d", daemon.FreePort(t)), links: map[*link]bool{}, changed: make(chan struct{})}
		r.Route(upstream)
		if r.listen() == nil {
			t.Cleanup(r.Refuse)
			return r
		}
	}
	t.Fatal("relay: each port was taken before it could be used")
	panic("unreachable")
}

// Addr returns host:port, for clients.
func (r *Relay) Addr() string { return r.addr }

// Route sends new connections to another server, as a changed DNS name does. Open connections stay where they are.
func (r *Relay) Route(upstream string) { r.upstream.Store(&upstream) }

// AwaitServer makes new connections wait for a server that does not listen yet. Otherwise the relay closes them.
func (r *Relay) AwaitServer() { r.awaits.Store(true) }

// Pass ends every fault. The relay delivers what it held, and ends the connections whose
// data was lost in a hole.
func (r *Relay) Pass() {
	r.t.Helper()
	r.give(order{})
}

// Hole leaves connections open and accepts new ones, but loses all that is sent.
func (r *Relay) Hole() { r.give(order{hole: true}) }

// Delay delays data by d on each way.
func (r *Relay) Delay(d time.Duration) { r.give(order{delay: [2]time.Duration{d, d}}) }

// DelayReplies delays what the server sends by d, as if it were overloaded.
func (r *Relay) DelayReplies(d time.Duration) { r.give(order{delay: [2]time.Duration{Replies: d}}) }

// Distance imitates a network with this round-trip time. A new connection also costs a round trip, as in TCP.
func (r *Relay) Distance(roundTrip time.Duration) {
	r.give(order{delay: [2]time.Duration{roundTrip / 2, roundTrip / 2}, dial: roundTrip})
}

// Requests returns how often a client has begun to send. What it sends before the next reply counts as one request.
func (r *Relay) Requests() int64 { return r.requests.Load() }

// Slow lets that many kilobytes through in a second, each way.
func (r *Relay) Slow(rate int) { r.give(order{rate: rate}) }

// held is longer than any test.
const held = time.Hour

// HoldRequests keeps what clients send until Pass, also if the client has gone by then.
func (r *Relay) HoldRequests() { r.give(order{delay: [2]time.Duration{Requests: held}}) }

// HoldReplies keeps what the server sends until Pass.
func (r *Relay) HoldReplies() { r.give(order{delay: [2]time.Duration{Replies: held}}) }

// HoldReplyWhen makes the relay call done before each reply. When done first returns true, the relay closes the returned
// channel. It then keeps the replies of that connection until Pass. Other connections are not affected.
func (r *Relay) HoldReplyWhen(done func() bool) <-chan struct{} {
	holding := make(chan struct{})
	var used atomic.Bool
	r.give(order{holds: func() bool {
		if used.Load() || !done() || used.Swap(true) {
			return false
		}
		close(holding)
		return true
	}})
	return holding
}

// Cut ends all connections and drops held data. New connections pass.
func (r *Relay) Cut() {
	r.t.Helper()
	r.Refuse()
	r.Pass()
}

// Refuse ends all connections, drops held data, and accepts no new connections.
func (r *Relay) Refuse() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.listener != nil {
		r.listener.Close()
		r.listener = nil
	}
	r.cut()
	r.change(order{})
}

// patience is how long a port that was closed may stay taken.
const patience = 10 * time.Second

// give gives an order, and listens if the relay refused so far.
func (r *Relay) give(o order) {
	r.t.Helper()
	err := r.listen()
	// A process that was being started when the port was closed still has it open, until
	// it runs its program.
	for end := time.Now().Add(patience); errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(end); err = r.listen() {
		time.Sleep(time.Millisecond)
	}
	if err != nil {
		r.t.Errorf("relay: %v", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.order.hole {
		r.cut()
	}
	r.change(o)
}

func (r *Relay) change(o order) {
	o.given = time.Now()
	r.order = o
	close(r.changed)
	r.changed = make(chan struct{})
}

// now returns the order, and a channel that is closed when the order changes.
func (r *Relay) now() (order, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.order, r.changed
}

// listen accepts connections, unless the relay does so already.
func (r *Relay) listen() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.listener != nil {
		return nil
	}
	l, err := net.Listen("tcp", r.addr)
	if err != nil {
		return err
	}
	r.listener = l
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go r.connect(l, client)
		}
	}()
	return nil
}
