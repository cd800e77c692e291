package record

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/internal/boottime"
)

// HTTPClock estimates the time on the clock of a service that does not tell it. The only source is the Date header
// of the answers, which has whole seconds.
type HTTPClock struct {
	ahead atomic.Int64 // how far the service's clock is ahead of boottime, in nanoseconds; 0 if unknown
}

// Now returns the time on the service's clock, or on this host's clock before the first answer.
func (c *HTTPClock) Now() Time {
	ahead := c.ahead.Load()
	if ahead == 0 {
		return Time(time.Now().UnixMicro())
	}
	return Time((int64(boottime.Now()) + ahead) / int64(time.Microsecond))
}

// Known reports whether the service has told the time.
func (c *HTTPClock) Known() bool { return c.ahead.Load() != 0 }

// Observe reads the Date header of an answer that has just arrived.
func (c *HTTPClock) Observe(date string, local time.Time) {
	if now, err := HTTPTime(date, local); err == nil { // a proxy may have removed the header
		c.ahead.Store(int64(now)*int64(time.Microsecond) - int64(boottime.Now()))
	}
}

// HTTPTime estimates the time on the clock of a service that has just sent an answer with this Date header. Local is the
// time on this host's clock. The header has whole seconds, and may be a second old. So the clock of the service shows the
// time in the header, or up to two seconds more. Within these limits, the result is local, which is more precise.
func HTTPTime(date string, local time.Time) (Time, error) {
	sent, err := http.ParseTime(date)
	earliest, latest := sent.UnixMicro(), sent.Add(2*time.Second).UnixMicro()
	return Time(min(max(local.UnixMicro(), earliest), latest)), err
}

// Transport returns a RoundTripper that passes requests on, and reads the date of each answer.
func (c *HTTPClock) Transport(next http.RoundTripper) http.RoundTripper { return dateReader{next, c} }

type dateReader struct {
	next  http.RoundTripper
	clock *HTTPClock
}

// RoundTrip implements http.RoundTripper.
func (r dateReader) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := r.next.RoundTrip(req)
	if err == nil {
		r.clock.Observe(resp.Header.Get("Date"), time.Now())
	}
	return resp, err
}

// CloseIdleConnections is what http.Client calls to close them.
func (r dateReader) CloseIdleConnections() { (&http.Client{Transport: r.next}).CloseIdleConnections() }
