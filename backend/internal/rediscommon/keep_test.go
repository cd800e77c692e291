//go:build testall

package rediscommon_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

const indexKey = "dlock:{}:index"

// periodKey returns the key with the period of a lock.
func (s *service) periodKey(name string) string {
	if s.kind == "redis" {
		return "dlock:{" + name + "}:m"
	}
	return "dlock:{" + name + "}:d:period"
}

func (s *service) loadPeriod(b backend.Backend, name string) backend.PeriodRecord {
	s.Helper()
	p, err := b.(backend.PeriodStore).LoadPeriod(s.Context(), name)
	s.must(err)
	return p
}

// keep stores a period, and waits until it lasts on each server. On Redlock, one of them may lag behind.
func (s *service) keep(b backend.Backend, name string, recurs bool) {
	s.Helper()
	for _, server := range s.servers {
		c := server.Client()
		backendtest.Eventually(s.T, "the period of "+name+" lasts", func() bool {
			backendtest.KeepPeriod(s.T, b, name, recurs)
			return c.PTTL(s.Context(), s.periodKey(name)).Val() == -1 && c.PTTL(s.Context(), indexKey).Val() == -1
		})
	}
}

func (s *service) wantExpiry(key string) {
	s.Helper()
	for _, server := range s.servers {
		if server.Client().PTTL(s.Context(), key).Val() == -1 {
			s.Errorf("%s has no expiry", key)
		}
	}
}

func TestFullServerKeepsHistory(t *testing.T) {
	each(t, all, func(s *service) {
		b := s.open()
		s.keep(b, "j", false)
		for _, name := range []string{"j", "other"} { // neither may bring an expiry back, even with a lease beyond the record's usual end
			long := backendtest.Request(name, backendtest.Exclusive)
			long.TTL = 100 * 24 * time.Hour
			s.must(backendtest.MustAcquire(s.T, b, long).Release(s.Context(), &backend.Result{}))
		}
		for _, server := range s.servers {
			redistest.EvictAll(s.T, server)
		}
		list, err := b.Inspect(s.Context())
		if err != nil || len(list) == 0 || list[0].Name != "j" || list[0].Period == nil {
			s.Fatalf("inspect lists %+v, %v", list, err)
		}
		if list[0].Last == nil && s.kind != "redlock" { // Redlock has always kept the last run for only a month
			s.Error("the last run is gone")
		}
		s.await("1e+15", "zscore", indexKey, "j")
	})
}

// An earlier release gives these keys an expiry again.
func TestNextStartKeepsHistoryAgain(t *testing.T) {
	each(t, all, func(s *service) {
		b := s.open()
		s.keep(b, "j", false)
		keys := []string{s.periodKey("j"), indexKey}
		if s.kind == "tair" {
			keys = keys[:1] // no release lets its index expire
		}
		for _, key := range keys {
			s.do("expire", key, 3600)
			backendtest.InspectOne(s.T, b, "j")
			skipped := s.loadPeriod(b, "j")
			s.wantExpiry(key) // reading changes nothing
			if skipped.Keep == nil {
				s.Fatalf("the expiry of %s went unnoticed", key)
			}
			s.must(skipped.Keep(s.Context(), false))
			s.await("-1", "pttl", key)
		}
	})
}

func TestHistoryIsListedAgainAfterTheIndexWasLost(t *testing.T) {
	each(t, all, func(s *service) {
		b := s.open()
		s.keep(b, "j", false)
		s.do("del", indexKey)
		s.keep(b, "other", false)
		s.keep(b, "j", false)
		s.await("1e+15", "zscore", indexKey, "j")
	})
}

func TestSkippedStartListsItsHistoryAgain(t *testing.T) {
	each(t, "redis redlock", func(s *service) {
		b := s.open()
		s.keep(b, "j", false)
		s.do("del", indexKey)
		s.keep(b, "other", false)
		if s.loadPeriod(b, "j").Keep == nil {
			s.Error("the missing entry went unnoticed")
		}
	})
}

func TestNamesWithAnIDDoNotFillTheServer(t *testing.T) {
	each(t, all, func(s *service) {
		b := s.open()
		others := []any{"zadd", indexKey}
		for i := range 999 {
			others = append(others, 1e15, fmt.Sprint("order-", i))
		}
		s.do(others...)
		s.keep(b, "last", false)
		backendtest.KeepPeriod(s.T, b, "waiting", false)
		s.wantExpiry(s.periodKey("waiting"))
		s.await("1000", "zcount", indexKey, 1e15, 1e15)

		s.do("expire", s.periodKey("last"), 3600) // as an earlier release does
		s.keep(b, "last", false)

		s.must(b.(backend.Forgetter).Forget(s.Context(), "last"))
		s.keep(b, "waiting", false)
		s.keep(b, "nightly", true)
	})
}

// Redis Cloud lets no script run INFO.
func TestHistoryNeedsNoInfo(t *testing.T) {
	each(t, all, func(s *service) {
		s.do("acl", "setuser", "default", "-info")
		s.keep(s.open(), "j", false)
	})
}

func TestUserWithoutPersistChangesNothing(t *testing.T) {
	each(t, all, func(s *service) {
		s.do("acl", "setuser", "default", "-persist")
		b := s.open()
		old := s.loadPeriod(b, "j")
		_, err := b.(backend.PeriodStore).SwapPeriod(s.Context(), "j", old, []byte("{}"), time.Hour)
		s.must(err)
		if s.kind != "tair" { // only a script can ask for its permissions
			if old.Keep != nil {
				s.Error("each start would add to the ACL log")
			}
			return
		}
		if old.Keep(s.Context(), true) == nil {
			s.Error("Keep reports no error")
		}
		s.wantExpiry(s.periodKey("j"))
		s.await("0", "zcount", indexKey, 1e15, 1e15)
	})
}
