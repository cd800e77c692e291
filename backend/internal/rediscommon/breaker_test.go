//go:build testall

package rediscommon_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

func TestDialingOutlastsManyFailures(t *testing.T) {
	each(t, all, func(s *service) {
		var links []*relay.Relay
		for i, addr := range s.addrs {
			links = append(links, relay.New(s.T, addr))
			s.addrs[i] = links[i].Addr()
		}
		recoversAtOnce(s.T, s.open(), links...)
	})
	through := func(t *testing.T, scheme, addr, path string) {
		link := relay.New(t, addr)
		b, err := redis.Open(scheme+"://"+link.Addr()+path, backend.Settings{})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		recoversAtOnce(t, b, link)
	}
	t.Run("redis-sentinel", func(t *testing.T) {
		t.Parallel()
		s := redistest.Sentinels(t)
		through(t, "redis+sentinel", s.SentinelAddrs()[0], "/"+s.Name)
	})
	t.Run("redis-cluster", func(t *testing.T) {
		t.Parallel()
		through(t, "redis+cluster", redistest.Cluster(t).Addrs()[0], "")
	})
}

// recoversAtOnce checks that no request fails with the error of an earlier connection once the servers are back.
func recoversAtOnce(t *testing.T, b backend.Backend, links ...*relay.Relay) {
	const failures = 600 // the client library's breaker opens after every 256
	isRefused := func() bool {
		_, err := b.Inspect(t.Context(), "j")
		return strings.Contains(fmt.Sprint(err), "connection refused")
	}
	// An outage may end just as the breaker opens, before its probe has had the CPU. That doesn't happen several times in a row.
	for range 4 {
		for _, link := range links {
			link.Refuse()
		}
		for range failures {
			backendtest.Eventually(t, "a connection is refused", isRefused)
			runtime.Gosched()
		}
		for _, link := range links {
			link.Pass()
		}
		if !isRefused() {
			backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive()))
			return
		}
	}
	t.Error("the client has stopped dialing")
}
