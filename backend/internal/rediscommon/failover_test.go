//go:build testall

package rediscommon_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/tairtest"
)

// behindEndpoints puts an endpoint before each server, and between the two a link that may become silent. It returns the
// links, and the function that lets new connections bypass them.
func (s *service) behindEndpoints() (links []*relay.Relay, bypass func()) {
	var moves []func()
	for i, addr := range s.addrs {
		link := relay.New(s.T, addr)
		endpoint := relay.New(s.T, link.Addr())
		links, moves = append(links, link), append(moves, func() { endpoint.Route(addr) })
		s.addrs[i] = endpoint.Addr()
	}
	return links, func() {
		for _, move := range moves {
			move()
		}
	}
}

// holdMany takes n locks at the same time.
func (s *service) holdMany(b backend.Backend, n int) []backend.Hold {
	holds := make([]backend.Hold, n)
	var all sync.WaitGroup
	for i := range holds {
		all.Go(func() {
			var err error
			if holds[i], err = b.Acquire(s.Context(), backendtest.Request("j"+strconv.Itoa(i), backendtest.Exclusive)); err != nil {
				s.Error(err)
			}
		})
	}
	if all.Wait(); s.Failed() {
		s.FailNow()
	}
	return holds
}

func TestOverlappingRenewalSkipsIdleConnections(t *testing.T) {
	each(t, all, func(s *service) {
		links, bypass := s.behindEndpoints()
		h := s.holdMany(s.open(), 20)[0] // leaves several idle connections
		backendtest.Eventually(s.T, "no server counts as slow", func() bool {
			_, err := h.Renew(s.Context())
			s.must(err)
			return !slices.ContainsFunc(s.addrs, func(addr string) bool { return retry.Timeout(addr, 0) > time.Second })
		})
		var before []int64
		for _, link := range links {
			link.Hole()
			before = append(before, link.Requests())
		}
		go func() { _, _ = h.Renew(s.Context()) }()
		for i, link := range links {
			backendtest.Eventually(s.T, "the first renewal hangs", func() bool { return link.Requests() > before[i] })
		}
		bypass()
		ctx, cancel := context.WithTimeout(s.Context(), backendtest.Patience/2)
		defer cancel()
		_, err := h.Renew(ctx)
		s.must(err)
	})
}

func TestHangingRenewalsLeaveRoomForMore(t *testing.T) {
	each(t, "redis", func(s *service) {
		links, bypass := s.behindEndpoints()
		holds := s.holdMany(s.open(), 70)
		links[0].Hole()
		var ended atomic.Int32
		for _, h := range holds {
			go func() {
				_, _ = h.Renew(s.Context())
				ended.Add(1)
			}()
		}
		ok := backendtest.Poll(backendtest.Patience/2, func() bool { return ended.Load() > 0 })
		if !ok {
			s.Error("the number of hanging requests has no limit")
		}
		bypass()
		_, err := holds[0].Renew(s.Context())
		s.must(err)
	})
}

func TestReplicaDoesNotSayLost(t *testing.T) {
	each(t, all, func(s *service) { renewOnReplica(s, "yes") })
}

func TestWritableReplicaDoesNotSayLost(t *testing.T) {
	each(t, all, func(s *service) { renewOnReplica(s, "no") })
}

// renewOnReplica leads a holder to an empty replica, and back to its primary.
func renewOnReplica(s *service, readOnly string) {
	replica := tairtest.Start(s.T, "--replicaof", "127.0.0.1", strconv.Itoa(s.stoppedServer().Port), "--replica-read-only", readOnly)
	primaries := append([]string{}, s.addrs...)
	var endpoints []*relay.Relay
	for i, addr := range primaries {
		endpoints = append(endpoints, relay.New(s.T, addr))
		s.addrs[i] = endpoints[i].Addr()
	}
	h := backendtest.MustAcquire(s.T, s.open(), exclusive())
	for _, e := range endpoints {
		e.Route(replica.Addr())
		e.Cut()
	}
	for range 3 {
		if _, err := h.Renew(s.Context()); !errors.Is(err, backend.ErrUnavailable) {
			s.Fatalf("the renewal on an empty replica: %v", err)
		}
	}
	for i, e := range endpoints {
		e.Route(primaries[i]) // open connections stay with the replica
	}
	backendtest.Eventually(s.T, "a renewal on the primary", func() bool {
		_, err := h.Renew(s.Context())
		return err == nil
	})
}

// stoppedServer returns a primary that never sends its replicas anything.
func (s *service) stoppedServer() *redistest.Server {
	server := redistest.Start(s.T)
	server.Stop()
	return server
}

func TestLossNamesServerAndCause(t *testing.T) {
	each(t, all, func(s *service) {
		b := s.open()
		for cause, command := range map[string][]any{
			"has no data about this lock": {"flushall"},
			"was evicted or deleted":      {"del", lockKey},
			"another holder has the lock": {"set", lockKey, "somebody"},
		} {
			h := backendtest.MustAcquire(s.T, b, exclusive())
			s.await(h.Grant().Token, "get", lockKey)
			s.do(command...)
			_, err := h.Renew(s.Context())
			if !errors.Is(err, backend.ErrLost) || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "://127.0.0.1:") {
				s.Errorf("after %v: %v", command, err)
			}
			s.do("flushall")
		}
	})
}

func TestConnectionsAreBounded(t *testing.T) {
	const clients, most = 100, 64
	each(t, all, func(s *service) {
		s.do("config", "set", "maxclients", most)
		admin, b := s.servers[0].Client(), s.open()
		s.must(admin.Ping(s.Context()).Err())
		holds := s.holdMany(b, clients)
		ctx, cancel := context.WithCancel(s.Context())
		var waiting atomic.Int32
		var all sync.WaitGroup
		for i := range clients {
			req := backendtest.Request("j"+strconv.Itoa(i%2), backendtest.Exclusive)
			req.Waiting = func(backend.Wait) error {
				waiting.Add(1)
				return nil
			}
			all.Go(func() {
				if _, err := b.Acquire(ctx, req); ctx.Err() == nil {
					s.Errorf("a waiter has ended: %v", err)
				}
			})
		}
		backendtest.Eventually(s.T, "all wait", func() bool {
			return waiting.Load() == clients && (b.Limits().Unordered || len(backendtest.InspectOne(s.T, b, "j1").Waiters) == clients/2)
		})
		var renewals sync.WaitGroup
		for _, h := range holds {
			renewals.Go(func() {
				if _, err := h.Renew(s.Context()); err != nil {
					s.Errorf("renewal: %v", err)
				}
			})
		}
		renewals.Wait()
		if stats := admin.Info(s.Context(), "stats").Val(); !strings.Contains(stats, "rejected_connections:0") {
			s.Errorf("the server was full: %s", stats)
		}
		cancel()
		all.Wait()
	})
}
