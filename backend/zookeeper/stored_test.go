//go:build testall

package zookeeper_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/zookeeper"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/zktest"
)

func get(t *testing.T, c *zk.Conn, path string) string {
	t.Helper()
	data, _, err := c.Get(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// place is a path on a server, in which one run of the lock j has failed.
type place struct {
	*zookeeper.Backend
	server *zktest.Server
	c      *zk.Conn
	root   string
}

func (p place) run(t *testing.T, code int) backend.Grant {
	t.Helper()
	h := backendtest.MustAcquire(t, p, exclusive(time.Minute))
	if err := h.Release(t.Context(), &backend.Result{ExitCode: code}); err != nil {
		t.Fatal(err)
	}
	return h.Grant()
}

func (p place) create(t *testing.T, node, data string) {
	t.Helper()
	create(t, p.c, p.root+node, data, zk.FlagPersistent, zk.WorldACL(zk.PermAll))
}

func TestStoredData(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t, "-Dznode.container.checkIntervalMs=3600000")
	for name, test := range map[string]func(*testing.T, place){
		"old-min-hold": oldMinHoldEnds, "listed": finishedRunStaysListed, "old-crash": oldCrashIsNotTracked, "future": futureRunIsRepaired,
		"unknown-fields": unknownFieldsSurvive, "forget": forgetLeavesForeignData, "crash-after-wait": crashAfterWaitIsRemembered,
		"wipe-in-outage": wipeDuringOutage, "slow": slowHandshake, "revoked-min-hold": revokedHoldIsNotDetached,
		"empty-namespace": emptyNamespaceIsNoWipe, "private-waiter": privateWaiterIsNoError, "refused": refusedRequestCreatesNoEntry,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := place{dial(t, server.URL()+"/"+name), server, server.Client(), "/" + name}
			p.run(t, 1)
			test(t, p)
		})
	}
}

func oldMinHoldEnds(t *testing.T, p place) {
	const node = "/j/_t_0f8fad5bd9cb469fa16570867728950e"
	p.create(t, node+"-lock-0000000000", `{"owner":{"kind":"run"},"ttl_ms":3600000,"fence":7}`)
	p.create(t, node+"__lock__0000000001", "")
	if h := backendtest.MustBeBusy(t, p, exclusive(time.Minute)).Holders; len(h) != 1 || !h[0].Owner.MinHold || h[0].Fence != 7 {
		t.Errorf("holders %+v", h)
	}
	set(t, p.c, p.root+node+"-lock-0000000000", `{"owner":{"kind":"run"},"ttl_ms":100,"fence":7}`)
	p.run(t, 0)
}

func finishedRunStaysListed(t *testing.T, p place) {
	zktest.DeleteTree(t, p.c, p.root+"/j") // as the server does with an empty container
	if list, err := p.Inspect(t.Context()); err != nil || len(list) != 1 || list[0].Last.Result.ExitCode != 1 {
		t.Errorf("%+v, %v", list, err)
	}
	if last := p.run(t, 0).Last; last == nil || last.Result.ExitCode != 1 {
		t.Errorf("the next grant has the last run %+v", last)
	}
}

func oldCrashIsNotTracked(t *testing.T, p place) {
	p.create(t, "/_runs%/j/token", "")
	set(t, p.c, p.root+"/_runs%/j/token", "old")
	if last := p.run(t, 0).Last; last.Host != "old" || last.Tracked {
		t.Errorf("last run %+v", last)
	}
}

func futureRunIsRepaired(t *testing.T, p place) {
	set(t, p.c, p.root+"/_runs%/j", fmt.Sprintf(`{"host":"old","start":%d}`, time.Now().AddDate(0, 0, 7).UnixMicro()))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, p, exclusive(time.Minute)))
	backendtest.Eventually(t, "the run ages", func() bool { return backendtest.InspectOne(t, p, "j").Last.Ago > 0 })
	if last := p.run(t, 0).Last; last.Host != "old" || last.Tracked {
		t.Errorf("last run %+v", last)
	}
}

func unknownFieldsSurvive(t *testing.T, p place) {
	h := backendtest.MustAcquire(t, p, exclusive(time.Minute))
	node := p.root + "/j/" + slices.Min(children(t, p.c, p.root+"/j"))
	set(t, p.c, node, strings.Replace(get(t, p.c, node), `"owner":{`, `"later":1,"owner":{"later":2,`, 1))
	_, renewErr := h.Renew(t.Context())
	_, revokeErr := p.Revoke(t.Context(), "j", h.Grant().Token, false)
	if data := get(t, p.c, node); renewErr != nil || revokeErr != nil || strings.Count(data, `"later"`) != 2 {
		t.Errorf("%s, %v, %v", data, renewErr, revokeErr)
	}
}

func forgetLeavesForeignData(t *testing.T, p place) {
	backendtest.MustAcquire(t, p, backendtest.Detached(exclusive(0), time.Second))
	p.create(t, "/config", "my data")
	for _, name := range []string{"j", "config"} {
		backendtest.Eventually(t, "the end of the lease", func() bool { return p.Forget(t.Context(), name) == nil })
	}
	left := slices.Concat(children(t, p.c, p.root), children(t, p.c, p.root+"/_runs%"))
	if slices.Sort(left); !slices.Equal(left, []string{"_runs%", "config"}) {
		t.Errorf("left: %q", left)
	}
}

func crashAfterWaitIsRemembered(t *testing.T, p place) {
	h := backendtest.MustAcquire(t, p, exclusive(time.Minute))
	w := backendtest.Wait(t, p, exclusive(time.Minute))
	backendtest.MustRelease(t, h)
	if _, err := w.Hold(t).Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	zktest.DeleteTree(t, p.c, p.root+"/j")
	if last := p.run(t, 0).Last; last.Result != nil || !last.Tracked {
		t.Errorf("last run %+v", last)
	}
}

// wipeDuringOutage lets the session of the waiter expire first, so the loss of its entry proves nothing.
func wipeDuringOutage(t *testing.T, p place) {
	r := relay.New(t, p.server.Addr())
	h := backendtest.MustAcquire(t, p, exclusive(5*time.Second))
	w := backendtest.Wait(t, dial(t, "zk://"+r.Addr()+p.root), exclusive(time.Second))
	r.Refuse()
	backendtest.Eventually(t, "the waiter expires", func() bool { return len(backendtest.InspectOne(t, p, "j").Waiters) == 0 })
	lease, err := h.Renew(t.Context())
	zktest.DeleteTree(t, p.c, p.root)
	r.Pass()
	w.Hold(t)
	if early := lease.Deadline().Sub(boottime.Now()); err != nil || early > 0 {
		t.Errorf("the waiter came %v too early, %v", early, err)
	}
}

func emptyNamespaceIsNoWipe(t *testing.T, p place) {
	r := relay.New(t, p.server.Addr())
	near, far := zookeeper.New(options(t, p.server.URL()+p.root, "team")), zookeeper.New(options(t, "zk://"+r.Addr()+p.root, "team"))
	t.Cleanup(func() { near.Close(); far.Close() })
	h := backendtest.MustAcquire(t, near, backendtest.Detached(exclusive(0), time.Hour))
	w := backendtest.Wait(t, far, backendtest.Detached(exclusive(0), time.Second))
	r.Refuse()
	backendtest.Eventually(t, "the waiter expires", func() bool { return len(backendtest.InspectOne(t, near, "j").Waiters) == 0 })
	backendtest.MustRelease(t, h)
	for _, node := range []string{"/team/j", "/team"} { // as the server does with empty containers
		if err := p.c.Delete(p.root+node, -1); err != nil {
			t.Fatal(err)
		}
	}
	r.Pass()
	w.Hold(t)
}

func privateWaiterIsNoError(t *testing.T, p place) {
	backendtest.MustAcquire(t, p, exclusive(time.Minute))
	create(t, p.c, p.root+"/j/other-lock-", "", zk.FlagEphemeralSequential, zk.DigestACL(zk.PermAll, "other", "secret"))
	backendtest.MustBeBusy(t, p, exclusive(time.Minute))
}

func slowHandshake(t *testing.T, p place) {
	r := relay.New(t, p.server.Addr())
	r.Delay(550 * time.Millisecond)
	h := backendtest.MustAcquire(t, dial(t, "zk://"+r.Addr()+p.root), exclusive(time.Minute))
	r.Pass()
	backendtest.MustRelease(t, h)
}

func revokedHoldIsNotDetached(t *testing.T, p place) {
	h := backendtest.MustAcquire(t, p, exclusive(time.Minute))
	_, err := p.Revoke(t.Context(), "j", h.Grant().Token, false)
	if err := errors.Join(err, h.(backend.Detacher).Detach(t.Context(), time.Hour, &backend.Result{})); err != nil {
		t.Fatal(err)
	}
	if s := backendtest.InspectOne(t, p, "j"); len(s.Holders) > 0 || !s.Last.Succeeded() {
		t.Errorf("%+v", s)
	}
}

func refusedRequestCreatesNoEntry(t *testing.T, p place) {
	changes := func() int32 {
		_, stat, err := p.c.Get(p.root + "/j")
		if err != nil {
			t.Fatal(err)
		}
		return stat.Cversion
	}
	requests := func() []backend.Request {
		return []backend.Request{exclusive(time.Minute), backendtest.Detached(exclusive(time.Minute), time.Minute)}
	}
	for _, holder := range requests() {
		h := backendtest.MustAcquire(t, p, holder)
		for _, req := range append(requests(), backendtest.Request("j", backendtest.Slots(2))) {
			before := changes()
			backendtest.MustBeBusy(t, p, req)
			if n := changes() - before; n != 0 {
				t.Errorf("a refused request (%v, detached: %v) has changed the queue %d times", req.Mode, req.Detached, n)
			}
		}
		backendtest.MustRelease(t, h)
	}
}
