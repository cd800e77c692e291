package relay

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Way is a direction through a relay.
type Way int

// Requests is what clients send, Replies what the server sends.
const (
	Requests Way = iota
	Replies
)

// link is one connection through a relay.
type link struct {
	client, server net.Conn
	asked          atomic.Bool // the client was the last to send
	silent         atomic.Bool // see Request.Silence
}

func (l *link) close() {
	l.client.Close()
	l.server.Close()
}

// connect passes a connection on to the server, unless l was closed in the meantime.
func (r *Relay) connect(l net.Listener, client net.Conn) {
	o, _ := r.now()
	time.Sleep(o.dial)
	upstream := *r.upstream.Load()
	server, err := net.Dial("tcp", upstream)
	for end := time.Now().Add(patience); err != nil && r.awaits.Load() && time.Now().Before(end); server, err = net.Dial("tcp", upstream) {
		time.Sleep(10 * time.Millisecond)
	}
	if err != nil {
		client.Close()
		return
	}
	c := &link{client: client, server: server}
	r.mu.Lock()
	current := r.listener == l
	if current {
		r.links[c] = true
	}
	r.mu.Unlock()
	if !current {
		c.close()
		return
	}
	var ways sync.WaitGroup
	ways.Go(func() { r.pass(c, Requests, server, client) })
	ways.Go(func() { r.pass(c, Replies, client, server) })
	ways.Wait()
	c.close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.links, c)
}

// cut ends all connections.
func (r *Relay) cut() {
	for l := range r.links {
		l.close()
	}
	clear(r.links)
}

// chunk is data that a relay has read.
type chunk struct {
	data []byte
	read time.Time
}

// pass delivers what comes from one side to the other, and then the end of the connection.
// It reads on while it holds data, as the buffers of a network would.
func (r *Relay) pass(l *link, way Way, to, from net.Conn) {
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			if n > 0 {
				if !l.asked.Swap(way == Requests) && way == Requests {
					r.requests.Add(1)
				}
				chunks <- chunk{bytes.Clone(buffer[:n]), time.Now()}
			}
			if err != nil {
				return
			}
		}
	}()
	for c := range chunks {
		if see := r.intercept.Load(); see != nil && way == Requests && !l.silent.Load() {
			(*see)(Request{c.data, l})
		}
		if r.wait(way, c) && !l.silent.Load() {
			_, _ = to.Write(c.data) // an error means that this side has ended, which its own way tells
		}
	}
	if !l.silent.Load() {
		to.Close()
	}
}

// wait waits until a chunk may go on, and reports whether it does or is lost. An order does
// not apply to data that was read before it was given.
func (r *Relay) wait(way Way, c chunk) bool {
	o, changed := r.now()
	if c.read.Before(o.given) {
		return true
	}
	if o.hole {
		return false
	}
	left := time.Until(c.read.Add(o.delay[way]))
	if o.rate > 0 {
		left = time.Duration(len(c.data)) * time.Second / time.Duration(o.rate<<10)
	}
	if way == Replies && o.holds != nil && o.holds() {
		left = held
	}
	if left > 0 {
		select {
		case <-time.After(left):
		case <-changed:
		}
	}
	return true
}

// Rewrite starts a relay to upstream, host:port, that puts other words of the same length
// into what goes one way, and returns its address. Words that come in two pieces pass as
// they are. It ends with the test.
func Rewrite(t testing.TB, upstream string, way Way, from, to string) string {
	t.Helper()
	if len(from) != len(to) {
		t.Fatalf("%q and %q are not of the same length", from, to)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", upstream)
			if err != nil {
				client.Close()
				continue
			}
			requests, replies := io.Writer(server), io.Writer(client)
			if way == Requests {
				requests = &rewriter{server, []byte(from), []byte(to)}
			} else {
				replies = &rewriter{client, []byte(from), []byte(to)}
			}
			go transfer(requests, client, server)
			go transfer(replies, server, client)
		}
	}()
	return l.Addr().String()
}

// transfer copies, and ends the other connection when this one ends.
func transfer(to io.Writer, from, other net.Conn) {
	defer other.Close()
	_, _ = io.Copy(to, from)
}

type rewriter struct {
	to        io.Writer
	from, put []byte
}

func (r *rewriter) Write(b []byte) (int, error) {
	return r.to.Write(bytes.ReplaceAll(b, r.from, r.put))
}
