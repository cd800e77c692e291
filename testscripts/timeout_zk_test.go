//go:build linux && testall

package testscripts

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/zookeeper"
	golock "github.com/dlock/dlock/lock"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/zktest"
)

// Holders of each kind reconnect to a server that grants a much shorter timeout. Then all but one are cut off.
func TestZooKeeperShortensTheTimeout(t *testing.T) {
	t.Parallel()
	s := zktest.Start(t, "maxSessionTimeout=600000")
	r := relay.New(t, s.Addr())
	url := zkURL(r.Addr())
	run := func(url string, args ...string) *leased {
		l := startLeased(t, url, append([]string{"run", "--ttl", "10m", "--grace", "2m"}, args...)...)
		l.awaitStart()
		return l
	}
	connected := run(zkURL(s.Addr()), "connected", "--", "sh", "-c", until(0))
	jobs := map[string]*leased{
		"plain":     run(url, "plain", "--", "sh", "-c", tree),
		"suspended": run(url, "--debug", "suspended", "--", "sh", "-c", tree),
		"nested":    run(url, "nested", "--", connected.Path, "-b", url, "run", "--reentrant", "nested", "--", "sh", "-c", tree),
		"script": run("file://"+t.TempDir(), "unrelated", "--", "sh", "-c",
			`"$0" -b "$1" acquire --ttl 10m --grace 2m --pid $$ script || exit; `+tree, connected.Path, url),
	}
	b := zookeeper.New(zookeeper.Options{Addrs: []string{r.Addr()}, Chroot: "/x"})
	defer b.Close()
	inProcess, err := golock.Acquire(t.Context(), b, "go", golock.Options{TTL: 10 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}

	s.Restart("maxSessionTimeout=9000")
	const sessions = 7 // the nested run has its own
	backendtest.Eventually(t, "all have reconnected", func() bool { return strings.Count(s.Ask("cons"), "to=9000,") >= sessions })
	suspended := jobs["suspended"]
	suspended.await("two renewals, so that the guard has heard", func() bool {
		_, since, _ := strings.Cut(suspended.said(), "session timeout shortened")
		return strings.Count(since, "renewed") >= 2
	})
	suspended.signal(syscall.SIGSTOP)
	r.Hole()

	next := zkLock(t, s)
	for name, job := range jobs {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, next, backendtest.Request(name, backendtest.Exclusive)))
		if alive := job.alive(); len(alive) > 0 {
			t.Errorf("%s: the lock has passed on, but %v are still running", name, alive)
		}
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, next, backendtest.Request("go", backendtest.Exclusive)))
	if cause := context.Cause(inProcess.Context()); !errors.Is(cause, golock.ErrLost) {
		t.Errorf("the lock has passed on, but its context has the cause %v", cause)
	}
	jobs["plain"].wantCode(76)
	connected.write("go")
	connected.wantCode(0)
}
