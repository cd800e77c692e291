package dial

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// slowLookup is how long a connection waits for fresh addresses if it has recent ones. A failover may have changed them.
	slowLookup = 500 * time.Millisecond
	// recent is how long addresses can stand in for a slow lookup.
	recent = 10 * time.Second
)

var hosts sync.Map // from a name to its *host

// host has the lookups of one name.
type host struct {
	name   string
	lookUp func(name string) ([]string, error)

	mu    sync.Mutex
	next  *answer   // nil unless a connection has asked since the last answer
	asked time.Time // when the newest lookup began
	last  answer
}

// answer is the result of whichever lookup ends first.
type answer struct {
	ready chan struct{}
	addrs []string
	err   error
	at    time.Time
}

func hostNamed(name string) *host {
	h, _ := hosts.LoadOrStore(name, &host{name: name, lookUp: lookUp})
	return h.(*host)
}

// lookUp has the time limits of resolv.conf. A shared resolver would join an earlier lookup, whose query may have been lost.
func lookUp(name string) ([]string, error) {
	resolver := net.Resolver{PreferGo: net.DefaultResolver.PreferGo, Dial: net.DefaultResolver.Dial}
	ips, err := resolver.LookupIPAddr(context.Background(), name)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return alternateFamilies(ips), err
}

// alternateFamilies lets IPv6 and IPv4 take turns, as RFC 8305 asks, so that a broken family costs only one head start.
// The resolver's first choice stays first.
func alternateFamilies(ips []net.IPAddr) (addrs []string) {
	var preferred, others []string
	for _, ip := range ips {
		if isIPv4(ip) == isIPv4(ips[0]) {
			preferred = append(preferred, ip.String())
		} else {
			others = append(others, ip.String())
		}
	}
	pairs := min(len(preferred), len(others))
	for i := range pairs {
		addrs = append(addrs, preferred[i], others[i])
	}
	return slices.Concat(addrs, preferred[pairs:], others[pairs:])
}

func isIPv4(ip net.IPAddr) bool { return ip.IP.To4() != nil }

// resolve returns the addresses of the host.
func (h *host) resolve(ctx context.Context) ([]string, error) {
	next, last := h.ask()
	var slow <-chan time.Time
	if last.err == nil && time.Since(last.at) < recent {
		slow = time.After(slowLookup)
	}
	select {
	case <-next.ready:
		return next.addrs, next.err
	case <-slow:
		return last.addrs, nil
	case <-ctx.Done():
		err := ctx.Err()
		return nil, &net.DNSError{Err: err.Error(), UnwrapErr: err, Name: h.name, IsTimeout: errors.Is(err, context.DeadlineExceeded)}
	}
}

// Unresolved returns a *net.DNSError if connections to address are still waiting for the first addresses of its host.
func Unresolved(address string) error {
	name, _, _ := net.SplitHostPort(address)
	h := hostNamed(name)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil || len(h.last.addrs) > 0 {
		return nil
	}
	return &net.DNSError{Err: "no answer yet", Name: name, IsTimeout: true}
}

// ask starts a lookup, unless one has only just begun.
func (h *host) ask() (next *answer, last answer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		h.next = &answer{ready: make(chan struct{})}
	} else if time.Since(h.asked) < slowLookup {
		return h.next, h.last
	}
	h.asked = time.Now()
	go h.fill(h.next)
	return h.next, h.last
}

func (h *host) fill(a *answer) {
	addrs, err := h.lookUp(h.name)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next != a {
		return // another lookup was quicker
	}
	a.addrs, a.err = addrs, err
	a.at = time.Now()
	close(a.ready)
	h.last = *a
	h.next = nil
}
