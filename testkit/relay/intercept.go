package relay

import (
	"net"
	"time"
)

// Request is what a relay has got from a client in one read. Its methods affect only its own connection.
type Request struct {
	Data []byte
	link *link
}

// Intercept makes the relay call see before it passes a request on. Calls for different connections may overlap.
func (r *Relay) Intercept(see func(Request)) { r.intercept.Store(&see) }

// Silence loses the request and all that follows in both directions, including the end of the connection.
func (q Request) Silence() { q.link.silent.Store(true) }

// Deliver gives a silenced request to the server after all, even if the client has gone. It waits for the reply, or for
// a second since not every request has one, and then closes the server's side.
func (q Request) Deliver() {
	defer q.link.server.Close()
	q.link.asked.Store(true)
	if _, err := q.link.server.Write(q.Data); err != nil {
		return
	}
	for end := time.Now().Add(time.Second); q.link.asked.Load() && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
}

// Reset ends the connection. The client gets a TCP reset.
func (q Request) Reset() {
	_ = q.link.client.(*net.TCPConn).SetLinger(0) // fails only if it has ended already
	q.link.close()
}
