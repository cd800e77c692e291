//go:build testall

package upgrade

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/tairtest"
)

// caches are Redis servers that hosts with today's dlock share with those of 0.15.0, the last release whose history could expire.
type caches struct {
	before, now host
	servers     []*redistest.Server
}

func newCaches(t *testing.T, url string, servers ...*redistest.Server) caches {
	old := today
	if r := releases(t)[18]; *all || r.inHistory() {
		old = r.program(t)
	}
	return caches{host{t, old, url}, host{t, today, url}, servers}
}

func (c caches) turnOver() {
	for _, s := range c.servers {
		redistest.EvictAll(c.now.t, s)
	}
}

// The servers have noeviction while 0.15.0 writes, so it gives every record an expiry.
func TestSkipsProtectOldHistoryOnRedisRedlockAndTair(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) caches{
		"redis": func(t *testing.T) caches {
			s := redistest.Start(t)
			return newCaches(t, s.URL(), s)
		},
		"redis-cluster": func(t *testing.T) caches {
			c := redistest.Cluster(t)
			return newCaches(t, "redis+cluster://"+c.Addrs()[0], c.Nodes...)
		},
		"redlock": func(t *testing.T) caches {
			a, b, c := redistest.Start(t), redistest.Start(t), redistest.Start(t)
			return newCaches(t, "redlock://"+a.Addr()+","+b.Addr()+","+c.Addr(), a, b, c)
		},
		"tair": func(t *testing.T) caches {
			f := tairtest.Start(t)
			return newCaches(t, "tair://"+f.Addr(), f.Server)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testSkipsProtectOldHistory(t, start(t))
		})
	}
}

func testSkipsProtectOldHistory(t *testing.T, c caches) {
	startAll := func(h host, build string) (ran string) {
		for name, flag := range map[string]string{"daily": "--once-per=24h", "scheduled": "--cron=0 0 29 2 */7", "deploy": "--sequence=" + build} {
			_, out, _ := h.try("run", flag, name, "echo", name)
			ran += out
		}
		return ran
	}
	if ran := startAll(c.before, "100"); len(ran) != len("daily"+"scheduled"+"deploy") {
		t.Fatalf("only %q ran", ran)
	}
	if ran := startAll(c.now, "99"); ran != "" {
		t.Fatalf("%q ran again", ran)
	}
	c.turnOver()
	if locks := c.now.inspect(); len(locks) != 3 {
		t.Errorf("after the eviction, inspect lists %+v", locks)
	}
	if ran := startAll(c.now, "99") + startAll(c.before, "99"); ran != "" {
		t.Errorf("after the eviction, %q ran again", ran)
	}
}

// Whatever 0.15.0 does with a pause, it never comes back, and somebody can free it.
func TestEvictedPauseOnRedis(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	c := newCaches(t, s.URL(), s)
	pause := func(h host, name string) (token string) {
		c.now.want(0, "run", "--once-per=24h", name, "true")
		return h.want(0, "acquire", "--ttl=1h", name)
	}
	wantFree := func(name string) {
		t.Helper()
		c.turnOver()
		c.now.want(0, "run", "-n", name, "true")
	}

	token := pause(c.now, "restored")
	c.turnOver()
	c.now.want(busy, "run", "-n", "restored", "true")
	c.before.want(busy, "run", "-n", "restored", "true")
	c.before.want(0, "release", "restored", token)
	wantFree("restored")

	pause(c.now, "forced")
	c.before.want(0, "release", "--force", "--yes", "forced")
	wantFree("forced")

	token = pause(c.before, "old")
	c.now.want(0, "renew", "old", token)
	c.turnOver()
	c.before.try("release", "old", token)
	wantFree("old")

	token = pause(c.now, "unreleased")
	c.turnOver()
	if code, _, _ := c.before.try("release", "unreleased", token); code == lost {
		c.now.want(0, "release", "unreleased", token)
	}
	wantFree("unreleased")

	token = pause(c.now, "overtaken")
	c.turnOver()
	if _, out, _ := c.before.try("run", "-n", "overtaken", "echo", "ran"); strings.Contains(out, "ran") {
		c.now.want(lost, "renew", "overtaken", token)
		wantFree("overtaken")
	}
}
