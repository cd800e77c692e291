package redlock

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/backend/request/retry"
)

// lastHost gives each server a new address, about which package retry has learned nothing.
var lastHost atomic.Int32

// withoutServers returns a Backend for three servers that the test only imitates.
func withoutServers(t *testing.T) *Backend {
	var opts Options
	for range 3 {
		opts.Servers = append(opts.Servers, redis.Options{Addrs: []string{"unused:" + strconv.Itoa(int(lastHost.Add(1)))}})
	}
	b := New(opts)
	t.Cleanup(func() { b.Close() })
	return b
}

// answerAfter imitates one round trip.
func answerAfter(ctx context.Context, s *server, delay time.Duration) error {
	r := retry.Sent(ctx, s.addr)
	if err := retry.Sleep(ctx, delay); err != nil {
		return backend.ErrNoAnswer
	}
	r.Answered()
	rediscommon.Heard(ctx)
	return nil
}

func TestAskFollowsTheMajority(t *testing.T) {
	const timeout, roundTrips, slow, silent = 1500 * time.Millisecond, 2, time.Second, time.Hour
	for name, tt := range map[string]struct {
		delays [3]time.Duration // of each answer
		late   time.Duration
		works  bool
		takes  time.Duration
	}{
		"slow majority":                    {[3]time.Duration{slow, slow, silent}, 0, true, roundTrips * slow},
		"slow minority":                    {[3]time.Duration{slow, silent, silent}, 0, false, timeout},
		"silent server beside quick ones":  {[3]time.Duration{0, 0, silent}, reportLimit, true, reportLimit},
		"silent server beside slower ones": {[3]time.Duration{slow, slow, silent}, reportLimit, true, roundTrips*slow + 2*slow},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := withoutServers(t)
				ctx, cancel := retry.WithTimeout(t.Context(), timeout)
				defer cancel()
				began := time.Now()
				_, err := agreed(b, ask(ctx, b, tt.late, func(ctx context.Context, s *server) (struct{}, error) {
					for range roundTrips {
						if err := answerAfter(ctx, s, tt.delays[s.index]); err != nil {
							return struct{}{}, err
						}
					}
					return struct{}{}, nil
				}))
				if took := time.Since(began); (err == nil) != tt.works || took != tt.takes || (err != nil && !errors.Is(err, backend.ErrNoAnswer)) {
					t.Errorf("got %v after %v, want success %v after %v", err, took, tt.works, tt.takes)
				}
			})
		})
	}
}

func TestRefusedReleaseEndsWithTheLease(t *testing.T) {
	const ttl = 8 * time.Second
	for _, delay := range []time.Duration{time.Millisecond, 700 * time.Millisecond} {
		for refusing := 1; refusing <= 3; refusing++ {
			synctest.Test(t, func(t *testing.T) {
				h := &hold{client: client{b: withoutServers(t), claim: claim{TTL: ttl}}}
				began := time.Now()
				err := h.end(t.Context(), func(ctx context.Context, s *server) (struct{}, error) {
					if err := answerAfter(ctx, s, delay); err != nil || s.index >= refusing {
						return struct{}{}, err
					}
					return struct{}{}, &backend.ServiceError{Kind: backend.ErrUnavailable, Unchanged: true}
				})
				h.b.servers[0].pending.Wait()
				if took := time.Since(began); (err == nil) != (refusing == 1) || took < ttl || took > ttl+3*delay {
					t.Errorf("%d servers refuse after %v: the requests end after %v with %v", refusing, delay, took, err)
				}
			})
		}
	}
}

// The lease of a detached lock may be much longer than the TTL of whoever releases it.
func TestSlowReleaseOutlastsTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl, delay = time.Second, 700 * time.Millisecond
		h := &hold{client: client{b: withoutServers(t), claim: claim{TTL: ttl}}}
		err := h.end(t.Context(), func(ctx context.Context, s *server) (struct{}, error) {
			return struct{}{}, errors.Join(answerAfter(ctx, s, delay), answerAfter(ctx, s, delay))
		})
		if err != nil {
			t.Error(err)
		}
	})
}
