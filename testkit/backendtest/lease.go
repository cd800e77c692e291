package backendtest

import (
	"fmt"
	"math"
	"sync"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/relay"
)

// replyLog notes when replies pass a relay, which is before the client gets them.
type replyLog struct {
	mu    sync.Mutex
	times []boottime.Instant
}

func (l *replyLog) note() (hold bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = append(l.times, boottime.Now())
	return false
}

// around gets a lease, and counts the replies that came meanwhile, before and after the start of that lease.
func (l *replyLog) around(get func() backend.Lease) (before, after int) {
	began := boottime.Now()
	lease := get()
	ended := boottime.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range l.times {
		switch {
		case at < began || at > ended:
		case at < lease.Sent:
			before++
		default:
			after++
		}
	}
	return before, after
}

// leaseCountsFromRequest checks that a slow answer cannot move a deadline. A run's renewal must count from before its first
// reply. Other operations may read before they write, so they must count from before their last one.
//
// A ping or a new connection adds replies, so one good try is enough. A renewal that counts from the answer never has one.
func leaseCountsFromRequest(t *testing.T, e *env) {
	const tries = 50
	var replies replyLog
	b := e.DialVia(func(addr string) string {
		r := relay.New(t, addr)
		r.HoldReplyWhen(replies.note)
		return r.Addr()
	})
	defer b.Close()
	for _, owned := range e.owned() {
		var grantOK, renewalOK bool
		for try := 0; try < tries && !(grantOK && renewalOK); try++ {
			req := owned.apply(Request(fmt.Sprint(owned.name, try), Exclusive))
			var h backend.Hold
			_, after := replies.around(func() backend.Lease {
				h = MustAcquire(t, b, req)
				return h.Grant().Lease
			})
			grantOK = grantOK || after > 0
			for range 2 { // the first renewal may set up its connection
				before, after := replies.around(func() backend.Lease {
					lease, err := h.Renew(t.Context())
					if err != nil {
						t.Logf("renew: %v", err)
						lease.Sent = math.MaxInt64 // a bad try
					}
					return lease
				})
				renewalOK = renewalOK || (after > 0 && (before == 0 || req.Detached))
			}
			MustRelease(t, h)
		}
		if !grantOK || !renewalOK {
			t.Errorf("%s: the grant counts from its request: %v; the renewal: %v", owned.name, grantOK, renewalOK)
		}
	}
}
