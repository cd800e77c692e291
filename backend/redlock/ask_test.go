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
	"github.com/dlock/dlock/internal/retry"
)

// lastHost gives each server a new address, about which package retry has learned nothing.
var lastHost atomic.Int32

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
				var opts Options
				for range tt.delays {
					opts.Servers = append(opts.Servers, redis.Options{Addrs: []string{"unused:" + strconv.Itoa(int(lastHost.Add(1)))}})
				}
				b := New(opts)
				defer b.Close()
				ctx, cancel := retry.WithTimeout(t.Context(), timeout)
				defer cancel()
				began := time.Now()
				_, err := agreed(b, ask(ctx, b, tt.late, func(ctx context.Context, s *server) (struct{}, error) {
					for range roundTrips {
						r := retry.Sent(ctx, s.addr)
						if err := retry.Sleep(ctx, tt.delays[s.index]); err != nil {
							return struct{}{}, backend.ErrNoAnswer
						}
						r.Answered()
						rediscommon.Heard(ctx)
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
