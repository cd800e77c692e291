package bench

import (
	"context"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// A server counts the requests of all its clients together. To notice other clients, bench also reads the counter while its
// own clients are idle.
const (
	settleTime = 200 * time.Millisecond // for what clients send in the background after a release
	idleTime   = 250 * time.Millisecond

	// maxOthersShare is the part of the count that may come from others, such as heartbeats and monitoring.
	maxOthersShare = 0.1
)

// traffic is how many requests a server has received in some time.
type traffic struct {
	requests uint64
	time     time.Duration
}

func (t *traffic) add(more traffic) {
	t.requests += more.requests
	t.time += more.time
}

func (t traffic) rate() float64 { return per(float64(t.requests), t.time.Seconds()) }

// measureTraffic calls work, and returns the server's traffic during that call and during a pause after it. ok is false if
// the service can't tell, for example because this user may not read its statistics.
func measureTraffic(ctx context.Context, b backend.Backend, work func()) (busy, idle traffic, ok bool) {
	counter, ok := b.(backend.Counter)
	if !ok {
		work()
		return traffic{}, traffic{}, false
	}
	busy, ok = trafficDuring(ctx, counter, work)
	if !ok {
		return traffic{}, traffic{}, false
	}
	late, lateOK := trafficDuring(ctx, counter, func() { _ = retry.Sleep(ctx, settleTime) })
	idle, idleOK := trafficDuring(ctx, counter, func() { _ = retry.Sleep(ctx, idleTime) })
	busy.add(late)
	return busy, idle, lateOK && idleOK
}

// trafficDuring calls f, and returns the traffic in that time. Reading the counter may count too, once for each server, so
// it subtracts the traffic between two readings in a row.
func trafficDuring(ctx context.Context, c backend.Counter, f func()) (traffic, bool) {
	first, firstErr := c.Requests(ctx)
	before, beforeErr := c.Requests(ctx)
	began := time.Now()
	f()
	took := time.Since(began)
	after, afterErr := c.Requests(ctx)
	restarted := before < first || after < before
	if errors.Join(firstErr, beforeErr, afterErr) != nil || restarted {
		return traffic{}, false
	}
	all, reading := after-before, before-first
	return traffic{requests: all - min(all, reading), time: took}, true
}
