//go:build testall

package rediscommon_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

const oldFence = 4_000_000_000_000_000 // ahead of the clock

// storeOld stores a holder of format 1, with a field of a later release. Value is that of the lock's key.
func (s *service) storeOld(value, token string, kind backend.OwnerKind, mode backend.Mode) {
	owner := fmt.Sprintf(`{"kind":%q,"reason":"old"}`, kind)
	s.do("set", lockKey, value, "ex", 3600)
	s.do("hset", lockKey+":m", "f", oldFence)
	if s.kind == "tair" {
		s.do("set", lockKey+":o", fmt.Sprintf(`{"token":%q,"fence":%d,"since":1,"ttl":%d,"owner":%s,"later":1}`, token, oldFence, time.Hour, owner))
		return
	}
	s.do("eval", `redis.call('hset', KEYS[1], 'h:' .. ARGV[1], cmsgpack.pack({ k = ARGV[2], m = ARGV[3], n = ARGV[4] + 0, f = ARGV[5],
		o = ARGV[6], d = ARGV[7] == '1' or nil, i = ARGV[4] ~= '0' and 1 or nil, s = 1, t = 3600000, later = 1 }))`,
		1, lockKey+":m", token, string(kind), string(mode.Kind), mode.N, oldFence, owner, strings.HasPrefix(value, "dlock:tail:"))
	if mode == backendtest.Exclusive {
		s.do("hset", lockKey+":m", "x", token)
		return
	}
	s.do("hset", lockKey+":m", "gen", 7, "mode", string(mode.Kind), "n", mode.N)
	s.do("zadd", lockKey+":h", time.Now().Add(time.Hour).UnixMilli(), token)
}

func TestOldToken(t *testing.T) {
	each(t, all, func(s *service) {
		b, token := s.open(), uuid.NewString()
		s.storeOld(token, token, backend.Detached, backendtest.Exclusive)
		if h := backendtest.MustBeBusy(s.T, b, exclusive()).Holders[0]; h.Token != token || h.Owner.Reason != "old" || h.Fence != oldFence {
			s.Errorf("holder %+v", h)
		}
		h, err := b.Attach(s.Context(), "j", token, 2*time.Hour)
		s.must(err)
		if lease, err := h.Renew(s.Context()); err != nil || lease.TTL != 2*time.Hour {
			s.Errorf("renewal: %+v, %v", lease, err)
		}
		c := s.servers[0].Client()
		if text := c.HGet(s.Context(), lockKey+":m", "h:"+token).Val() + c.Get(s.Context(), lockKey+":o").Val(); !strings.Contains(text, "later") {
			s.Errorf("the renewal dropped an unknown field: %q", text)
		}
		backendtest.MustRelease(s.T, h)
		s.await("0", "exists", lockKey)
		next := s.hold(backendtest.Exclusive).Grant()
		if next.Fence <= oldFence || next.Last != nil {
			s.Errorf("next grant: %+v", next)
		}
		s.await(fmt.Sprint(next.Fence), "hget", lockKey+":m", "f")
	})
}

func TestOldMinHold(t *testing.T) {
	each(t, all, func(s *service) {
		b, token := s.open(), uuid.NewString()
		s.storeOld("dlock:tail:"+token, token, backend.Run, backendtest.Exclusive)
		if h := backendtest.MustBeBusy(s.T, b, exclusive()).Holders[0]; h.Token != token || !h.Owner.MinHold || h.Owner.Kind != backend.Detached {
			s.Errorf("holder %+v", h)
		}
		if _, err := b.Attach(s.Context(), "j", "dlock:tail:"+token, 0); !errors.Is(err, backend.ErrLost) {
			s.Errorf("the marker as a token: %v", err)
		}
		_, err := b.Revoke(s.Context(), "j", token, false)
		s.must(err)
		s.await("0", "exists", lockKey)
	})
}

func TestOldSlotsAreShared(t *testing.T) {
	each(t, "redis redlock", func(s *service) {
		b, token, two := s.open(), uuid.NewString(), backendtest.Slots(2)
		s.storeOld("dlock:shared:7", token, backend.Detached, two)
		second := backendtest.MustAcquire(s.T, b, request(two))
		backendtest.MustBeBusy(s.T, b, request(two))
		if _, err := b.Attach(s.Context(), "j", "dlock:shared:7", 0); !errors.Is(err, backend.ErrLost) {
			s.Errorf("the marker as a token: %v", err)
		}
		first, err := b.Attach(s.Context(), "j", token, 0)
		s.must(err)
		backendtest.MustRelease(s.T, first)
		backendtest.MustBeBusy(s.T, b, exclusive())
		backendtest.MustRelease(s.T, second)
		s.await("0", "hexists", lockKey+":m", "mode")
	})
}

func TestOldQueue(t *testing.T) {
	each(t, "redis", func(s *service) {
		b, h, token := s.open(), s.hold(backendtest.Exclusive), uuid.NewString()
		s.do("zadd", lockKey+":q", 1, token)
		s.do("zadd", lockKey+":w", time.Now().Add(time.Hour).UnixMilli(), token)
		s.do("eval", `redis.call('hset', KEYS[1], ARGV[1], cmsgpack.pack({ k = 'run', m = 'slots', n = 3, t = 1, s = 1, o = '{}' }))`,
			1, lockKey+":m", "w:"+token)
		w := backendtest.Wait(s.T, b, exclusive())
		_, err := h.Renew(s.Context())
		s.must(err)
		if waiters := backendtest.InspectOne(s.T, b, "j").Waiters; len(waiters) != 1 || waiters[0].Mode != backendtest.Slots(3) {
			s.Errorf("waiters %+v, want the old one", waiters)
		}
		s.do("zadd", lockKey+":w", 1, token) // it was killed
		s.await("list", "type", lockKey+":q")
		backendtest.MustRelease(s.T, h)
		backendtest.MustRelease(s.T, w.Hold(s.T))
	})
}

func TestBadLocksDoNotFailTheList(t *testing.T) {
	each(t, all, func(s *service) {
		b := s.open()
		for _, name := range []string{"good", "huge record", "huge value", "wrong type"} {
			s.must(backendtest.MustAcquire(s.T, b, backendtest.Request(name, backendtest.Exclusive)).Release(s.Context(), &backend.Result{}))
			s.await("0", "exists", "dlock:{"+name+"}")
		}
		s.do("setrange", "dlock:{huge value}", 1<<20, "x")
		s.do("sadd", "dlock:{wrong type}:other", "x")
		s.do("rename", "dlock:{wrong type}:other", "dlock:{wrong type}")
		if field := map[string]string{"redis": "last", "redlock": "history"}[s.kind]; field != "" {
			s.do("hset", "dlock:{huge record}:m", field, strings.Repeat("x", limited.Record+1))
		} else {
			s.do("setrange", "dlock:{huge record}:o", limited.Record, "x")
		}
		list, err := b.Inspect(s.Context())
		if err != nil || len(list) != 4 {
			s.Fatalf("%d locks, %v", len(list), err)
		}
		for i, want := range []string{"<nil>", "too large", "another program's data", "other than a lock"} {
			if got := fmt.Sprint(list[i].Err, list[i].Problems); !strings.Contains(got, want) {
				s.Errorf("%s: %s, want %q", list[i].Name, got, want)
			}
		}
		backendtest.MustBeBusy(s.T, b, backendtest.Request("huge value", backendtest.Exclusive))
	})
}

func TestPeriodOutlastsTheMonth(t *testing.T) {
	each(t, all, func(s *service) {
		const keep = 100 * 24 * time.Hour
		h, store := s.hold(backendtest.Exclusive), s.open().(backend.PeriodStore)
		old, err := store.LoadPeriod(s.Context(), "j")
		s.must(err)
		_, err = store.SwapPeriod(s.Context(), "j", old, []byte("{}"), keep)
		s.must(err)
		backendtest.MustRelease(s.T, h)
		backendtest.MustRelease(s.T, backendtest.MustAcquire(s.T, s.open(), exclusive()))
		key, c := lockKey+":d:period", s.servers[0].Client()
		if s.kind == "redis" {
			key = lockKey + ":m"
		}
		backendtest.Eventually(s.T, "the period is kept and listed", func() bool {
			listed := time.Until(time.UnixMilli(int64(c.ZScore(s.Context(), "dlock:{}:index", "j").Val())))
			return min(listed, c.PTTL(s.Context(), key).Val()) > keep-time.Hour
		})
	})
}

func TestForgetKeepsAFenceAheadOfTheClock(t *testing.T) {
	each(t, all, func(s *service) {
		s.do("hset", lockKey+":m", "f", oldFence)
		s.must(s.open().(backend.Forgetter).Forget(s.Context(), "j"))
		if fence := s.hold(backendtest.Exclusive).Grant().Fence; fence <= oldFence {
			s.Errorf("fencing token %d after %d", fence, oldFence)
		}
	})
}

func TestRunsAfterTheClockWasSetBack(t *testing.T) {
	each(t, "redis", func(s *service) {
		b := s.open()
		s.do("hset", lockKey+":m", "fence", oldFence, "last", fmt.Sprint(oldFence, " 1s:0 old"))
		for _, ran := range []*backend.Result{nil, {ExitCode: 1}} {
			s.must(s.hold(backendtest.Exclusive).Release(s.Context(), ran))
			backendtest.Eventually(s.T, "the last run gets older", func() bool { return backendtest.InspectOne(s.T, b, "j").Last.Ago > 0 })
			if last := backendtest.InspectOne(s.T, b, "j").Last; last.Tracked != (ran != nil) || last.SinceSuccess() == 0 {
				s.Errorf("last run %+v after %+v", last, ran)
			}
		}
		s.do("hset", lockKey+":m", "last", fmt.Sprint(time.Now().UnixMicro(), " 1s:0 old"))
		if backendtest.InspectOne(s.T, b, "j").Last.Tracked {
			s.Error("the run of an earlier release is tracked")
		}
	})
}

func TestWritableReplicaIsRefused(t *testing.T) {
	each(t, all, func(s *service) {
		primary := redistest.Start(s.T)
		primary.Stop()
		s.do("config", "set", "replica-read-only", "no")
		s.do("replicaof", "127.0.0.1", primary.Port)
		b := s.open()
		if _, err := b.Acquire(s.Context(), exclusive()); !strings.Contains(fmt.Sprint(err), "writable replica") {
			s.Fatalf("acquire: %v", err)
		}
		s.do("replicaof", "no", "one")
		backendtest.MustAcquire(s.T, b, exclusive())
	})
}
