package etcd

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// These tests cover the request queue of all HTTP services in virtual time. They use etcd, since it can also have several servers.

const simulatedTTL = 30 * time.Second

// simulation is a cluster that confirms every renewal.
type simulation struct {
	b      *Backend
	keys   keys
	answer []byte // fits both requests of a renewal

	trip     atomic.Int64 // a time.Duration
	status   int
	silent   atomic.Bool // requests to the first server are lost
	requests atomic.Int32
}

func simulate(t *testing.T, servers int, trip time.Duration) *simulation {
	var opts Options
	for range servers {
		opts.Hosts = append(opts.Hosts, rand.Text()) // package retry remembers each address
	}
	s := &simulation{b: New(opts), status: http.StatusOK}
	s.trip.Store(int64(trip))
	s.b.server.Store(0)
	transport := &http.Transport{}
	transport.RegisterProtocol("http", s)
	s.b.client.Load().usual = httpclient.New(httpclient.Bounded(transport, s.b.limiter))

	var err error
	if s.keys, err = s.b.keys("j"); err != nil {
		t.Fatal(err)
	}
	s.answer, err = json.Marshal(object{
		"result":    object{"header": header{Term: 1}, "TTL": fmt.Sprint(simulatedTTL.Seconds())},
		"header":    header{Term: 1},
		"succeeded": true,
		"responses": []object{{"response_range": object{"kvs": []pair{{Key: []byte(s.keys.queue + "1")}}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *simulation) RoundTrip(req *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	httptrace.ContextClientTrace(req.Context()).GotConn(httptrace.GotConnInfo{})
	delay := time.Duration(s.trip.Load())
	if s.silent.Load() && req.URL.Host == s.b.host(0) {
		delay = time.Hour
	}
	if err := retry.Sleep(req.Context(), delay); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: s.status, Body: io.NopCloser(bytes.NewReader(s.answer))}, nil
}

func (s *simulation) outage(d time.Duration) {
	s.silent.Store(true)
	time.Sleep(d)
	s.silent.Store(false)
}

func (s *simulation) newHold() *hold {
	h := &hold{b: s.b, keys: s.keys}
	h.entry.Owner.Kind = backend.Run
	return h
}

// keep renews n locks until the test ends, and fails it if any is lost. The first renewals are due after five seconds.
func (s *simulation) keep(t *testing.T, n int) (keepers []*renew.Keeper) {
	var lost atomic.Int32
	t.Cleanup(func() {
		if lost.Load() > 0 {
			t.Errorf("%d locks were lost", lost.Load())
		}
	})
	config := renew.Config{Grace: 5 * time.Second, OnLoss: func(renew.Loss) { lost.Add(1) }}
	for range n {
		k := renew.Keep(s.newHold(), backend.NewLease(boottime.Now(), simulatedTTL, simulatedTTL), config)
		t.Cleanup(func() { k.Stop() })
		keepers = append(keepers, k)
		time.Sleep(time.Microsecond) // keeps their order the same in each run
	}
	return keepers
}

// timeToRenew returns how long it takes until each lock is renewed or lost.
func timeToRenew(keepers []*renew.Keeper) time.Duration {
	began := time.Now()
	before := map[*renew.Keeper]backend.Lease{}
	for _, k := range keepers {
		before[k] = k.Lease()
	}
	for slices.ContainsFunc(keepers, func(k *renew.Keeper) bool { return k.Lease() == before[k] && len(k.Lost()) == 0 }) {
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(began)
}

func TestQueueCostsNoLock(t *testing.T) {
	for _, c := range []struct {
		servers, locks int
		trip           time.Duration
	}{
		{1, 160, time.Second},
		{3, 160, time.Second},
		{1, 280, time.Second},    // the queue is longer than the timeout of a renewal
		{3, 80, 2 * time.Second}, // the first requests are overdue
		{1, 53, 3 * time.Second}, // each first renewal is repeated, and the repetition waits in the queue
		{3, 53, 3 * time.Second},
	} {
		t.Run(fmt.Sprint(c.locks, " on ", c.servers, " at ", c.trip), func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				simulate(t, c.servers, c.trip).keep(t, c.locks)
				time.Sleep(2 * simulatedTTL)
			})
		})
	}
}

// lateStart is a start whose lease has aged in the queue, and needs a renewal.
type lateStart struct {
	contend.Driver
	s *simulation
}

func (l lateStart) Try(ctx context.Context) (backend.Hold, error) {
	if _, err := l.s.b.keepAlive(ctx, 1); err != nil {
		return nil, err
	}
	h := l.s.newHold()
	_, err := h.Renew(ctx)
	return h, err
}

func (lateStart) Withdraw(context.Context) {}

func TestBurstOfStartsCostsNoLock(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := simulate(t, 1, time.Second)
		s.keep(t, 5)
		var all sync.WaitGroup
		for range 1500 {
			all.Go(func() {
				if _, err := contend.Acquire(t.Context(), backend.Request{NoWait: true}, lateStart{s: s}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
	})
}

// The limits are those of a single lock, plus the time that the renewals themselves take.
func TestQueueDelaysNoFailover(t *testing.T) {
	const (
		trip          = 10 * time.Millisecond
		beforeRenewal = 4990 * time.Millisecond
	)
	nextTry := backend.Lease{TTL: simulatedTTL}.RetryEvery() + 3*trip
	run := func(name string, limit time.Duration, fail func(*testing.T) []*renew.Keeper) {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				if took := timeToRenew(fail(t)); took > limit {
					t.Errorf("the renewals took %v, want at most %v", took, limit)
				}
			})
		})
	}
	for locks, limit := range map[int]time.Duration{
		1:            httpclient.UsuallyOverdue + 4*trip,
		mostRequests: httpclient.UsuallyOverdue + 4*trip,
		200:          nextTry + 3*trip, // a renewal may get its turn just before the silent server is given up
	} {
		run(fmt.Sprint(locks, " locks leave a silent server"), limit, func(t *testing.T) []*renew.Keeper {
			s := simulate(t, 3, trip)
			keepers := s.keep(t, locks)
			time.Sleep(beforeRenewal)
			s.silent.Store(true)
			return keepers
		})
		for _, outage := range []time.Duration{100 * time.Millisecond, 6100 * time.Millisecond, 15 * time.Second} {
			run(fmt.Sprint(locks, " locks after an outage of ", outage), nextTry, func(t *testing.T) []*renew.Keeper {
				s := simulate(t, 1, trip)
				keepers := s.keep(t, locks)
				time.Sleep(beforeRenewal)
				s.outage(outage)
				return keepers
			})
		}
	}
	run("an outage after a slow answer", nextTry, func(t *testing.T) []*renew.Keeper {
		const slowTrip = 3 * time.Second
		s := simulate(t, 1, slowTrip)
		keepers := s.keep(t, 1)
		if _, err := s.b.keepAlive(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		s.trip.Store(int64(trip))
		time.Sleep(beforeRenewal - slowTrip)
		s.outage(100 * time.Millisecond)
		return keepers
	})
}

func TestOnlyUsefulAnswersExtendTheWait(t *testing.T) {
	const calls, budget = 500, 3 * time.Second
	for name, c := range map[string]struct {
		servers, status int
		silent          bool
		failed          int32
	}{
		"working":  {servers: 3, status: http.StatusOK},
		"refusing": {servers: 1, status: http.StatusServiceUnavailable, failed: calls},
		"silent":   {servers: 1, silent: true, failed: calls},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				s := simulate(t, c.servers, 500*time.Millisecond)
				s.status = c.status
				s.silent.Store(c.silent)
				keepAlive := func(ctx context.Context) error {
					_, err := s.b.keepAlive(ctx, 1)
					return err
				}
				began := time.Now()
				var failed atomic.Int32
				var all sync.WaitGroup
				for range calls {
					all.Go(func() {
						ctx, cancel := retry.WithBudget(t.Context(), budget)
						defer cancel()
						if retry.Do(ctx, retry.Record, keepAlive) != nil {
							failed.Add(1)
						}
					})
				}
				all.Wait()
				if took := time.Since(began); failed.Load() != c.failed || (c.failed > 0 && took > 2*budget) {
					t.Errorf("%d calls failed within %v", failed.Load(), took)
				}
				if c.failed == 0 && s.requests.Load() != calls {
					t.Errorf("%d requests for %d calls", s.requests.Load(), calls)
				}
			})
		})
	}
}
