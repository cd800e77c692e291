package dial

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// hostWith returns a host whose lookups take these times, and find the addresses "a", "b" and so on.
func hostWith(t *testing.T, delays ...time.Duration) *host {
	t.Cleanup(func() { time.Sleep(time.Hour) })
	var lookups atomic.Int32
	return &host{name: "db", lookUp: func(string) ([]string, error) {
		n := lookups.Add(1) - 1
		time.Sleep(delays[n])
		return []string{string('a' + n)}, nil
	}}
}

// expectTry resolves h within a try of three seconds. want is empty for a timeout.
func expectTry(t *testing.T, h *host, want string, after time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	began := time.Now()
	got, err := h.resolve(ctx)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.Timeout() {
		got = []string{""}
	}
	if took := time.Since(began); !slices.Equal(got, []string{want}) || took != after {
		t.Fatalf("got %q (%v) after %v, want %q after %v", got, err, took, want, after)
	}
}

func TestSlowLookupServesLaterTries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hostWith(t, slices.Repeat([]time.Duration{5 * time.Second}, 4)...)
		expectTry(t, h, "", 3*time.Second)
		expectTry(t, h, "a", 2*time.Second)
		expectTry(t, h, "a", slowLookup)
		time.Sleep(time.Minute)
		expectTry(t, h, "", 3*time.Second) // old addresses may lead to a former primary
	})
}

func TestNewAddressCountsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hostWith(t, time.Millisecond, time.Millisecond)
		expectTry(t, h, "a", time.Millisecond)
		expectTry(t, h, "b", time.Millisecond)
	})
}

func TestLostQueryDoesNotDelayTheNextTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hostWith(t, time.Minute, time.Millisecond)
		expectTry(t, h, "", 3*time.Second)
		expectTry(t, h, "b", time.Millisecond)
	})
}

func TestEveryAddressIsTried(t *testing.T) {
	refused := errors.New("refused")
	connect := func(ctx context.Context, addr string) (net.Conn, error) {
		switch addr {
		case "refuses":
			return nil, refused
		case "silent":
			<-ctx.Done()
			return nil, ctx.Err()
		}
		conn, _ := net.Pipe()
		return conn, nil
	}
	for _, c := range []struct {
		addrs []string
		err   error
		after time.Duration
	}{
		{[]string{"refuses", "works"}, nil, 0},
		{[]string{"silent", "refuses", "works"}, nil, headStart},
		{[]string{"refuses", "silent"}, refused, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			if _, err := firstOf(ctx, c.addrs, connect); !errors.Is(err, c.err) || time.Since(began) != c.after {
				t.Errorf("%v: %v after %v, want %v after %v", c.addrs, err, time.Since(began), c.err, c.after)
			}
		})
	}
}
