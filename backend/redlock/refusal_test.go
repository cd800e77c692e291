//go:build testall

package redlock

import (
	"bytes"
	"context"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// needReplicas makes the servers refuse all writes, unless n is 0.
func (s servers) needReplicas(t *testing.T, n int) {
	for _, server := range s {
		redistest.Do(t, server.Client(), "config", "set", "min-replicas-to-write", n)
	}
}

func isOperation(req relay.Request, name string) bool {
	return bytes.Contains(req.Data, []byte("\r\n"+name+"\r\n"))
}

// abandonTake gives up a request while a command or an operation is on its way to each server.
// The returned function waits for the withdrawal.
func abandonTake(t *testing.T, s servers, during string, beforeRelease func(server int)) (awaitWithdrawal func()) {
	relays, addrs := behindRelays(t, s)
	req := requestFor(time.Hour)
	scope := cleanup.Scope{Group: new(cleanup.Group), Outage: time.Hour, Request: req}
	ctx, cancel := context.WithCancel(cleanup.With(t.Context(), scope))
	defer cancel()
	var arrived atomic.Int32
	withdrawing := make(chan struct{})
	for i, r := range relays {
		if err := lockScript().Load(t.Context(), s[i].Client()).Err(); err != nil {
			t.Fatal(err)
		}
		r.Intercept(func(req relay.Request) {
			if isOperation(req, "release") {
				beforeRelease(i)
			} else if isOperation(req, during) {
				if int(arrived.Add(1)) == len(s) {
					cancel()
				}
				<-withdrawing
			}
		})
	}
	if _, err := use(t, addrs).Acquire(ctx, req); err == nil {
		t.Error("the lock was granted")
	}
	close(withdrawing)
	return func() {
		ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
		defer cancel()
		if len(scope.Group.Wait(ctx)) > 0 {
			t.Error("the withdrawal doesn't end")
		}
	}
}

func TestRefusedTakeNeedsNoWithdrawal(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	s[:2].needReplicas(t, 1)
	abandonTake(t, s, "take", func(int) {})()
	abandonTake(t, s, "hello", func(int) {})() // each refusal leads to a new connection, so a wait often ends here
}

func TestGrantedTakeIsWithdrawnDespiteRefusals(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	var once [3]sync.Once
	awaitWithdrawal := abandonTake(t, s, "take", func(i int) {
		once[i].Do(func() {
			admin := s[i].Client()
			backendtest.Poll(backendtest.Patience, func() bool { return admin.Exists(t.Context(), "dlock:{j}").Val() == 1 })
			admin.ConfigSet(t.Context(), "min-replicas-to-write", "1")
		})
	})
	for _, server := range s {
		admin := server.Client()
		backendtest.Eventually(t, "several releases are refused", func() bool {
			stats := admin.Info(t.Context(), "errorstats").Val()
			return manyRefusals.MatchString(stats)
		})
	}
	s.needReplicas(t, 0)
	awaitWithdrawal()
	backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, s.addrs()), requestFor(time.Hour)))
}

var manyRefusals = regexp.MustCompile(`NOREPLICAS:count=([3-9]|\d\d)`)

func TestSwapIsUnchangedUntilItProposesAValue(t *testing.T) {
	t.Parallel()
	for refusedFrom, unchanged := range map[string]bool{"prepare": true, "accept": false} {
		s := start(t, 3)
		relays, addrs := behindRelays(t, s)
		for i, r := range relays[:2] {
			admin := s[i].Client()
			r.Intercept(func(req relay.Request) {
				if isOperation(req, refusedFrom) {
					admin.ConfigSet(t.Context(), "min-replicas-to-write", "1")
				}
			})
		}
		_, err := use(t, addrs).SwapPeriod(t.Context(), "j", backend.PeriodRecord{}, []byte("text"), time.Hour)
		if !backend.Retryable(err) || backend.Unchanged(err) != unchanged {
			t.Errorf("a majority refuses %s: unchanged is %v: %v", refusedFrom, backend.Unchanged(err), err)
		}
	}
}
