//go:build testall

package consul_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/consul"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

func op(verb api.KVOp, key, session, value string) *api.KVTxnOp {
	return &api.KVTxnOp{Verb: verb, Key: key, Session: session, Flags: api.LockFlagValue, Value: []byte(value)}
}

// place is a prefix on a server.
type place struct {
	*consul.Backend
	agent               *consultest.Counter
	c                   *api.Client
	prefix, lock, queue string // the last two are of the lock j
}

func (p place) session(t *testing.T) string {
	t.Helper()
	id, _, err := p.c.Session().CreateNoChecks(&api.SessionEntry{TTL: "10m", Behavior: api.SessionBehaviorDelete}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func (p place) mustContain(t *testing.T, key, want string) {
	t.Helper()
	if value := string(list(t, p.c, key)[0].Value); !strings.Contains(value, want) {
		t.Errorf("%s is %s, want %s in it", key, value, want)
	}
}

func TestStoredData(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	for name, test := range map[string]func(*testing.T, place){
		"old-holder": oldExclusiveHolder, "old-group": oldGroup, "old-hand-over": oldHolderPassesTheLock, "future": futureRunIsRepaired,
		"unknown-fields": unknownFieldsSurvive, "batches": inspectReadsBatches, "min-hold": everyModeIsDetached,
		"ended-session": endedSessionIsNoWipe, "forget": forgetIsOneStep,
	} {
		t.Run(name, func(t *testing.T) {
			agent := consultest.Count(t, server)
			test(t, place{open(t, agent.URL+"/"+name, ""), agent, server.Client(), name, name + "/j/.lock", name + ".dlock/j/"})
		})
	}
}

const oldToken = "0f8fad5b-d9cb-469f-a165-70867728950e"

// oldEntry returns what the first release stores for dlock acquire --ttl 10m.
func oldEntry(mode string, held bool) string {
	now := time.Now().UnixMilli()
	return fmt.Sprintf(`{"token":%q,"mode":{"kind":%q},"owner":{"kind":"detached"},"ttl":600000,"since":%d,"until":%d,"held":%v}`, oldToken, mode, now, now+600000, held)
}

// oldHolder stores a holder of the first release that had to wait, and returns its session.
func (p place) oldHolder(t *testing.T) string {
	s := p.session(t)
	apply(t, p.c, op(api.KVLock, p.queue+oldToken, s, oldEntry("exclusive", false)))
	apply(t, p.c, op(api.KVLock, p.lock, s, oldEntry("exclusive", true)))
	return s
}

func oldExclusiveHolder(t *testing.T, p place) {
	p.oldHolder(t)
	fence := list(t, p.c, p.lock)[0].ModifyIndex
	for _, ttl := range []time.Duration{10 * time.Minute, time.Hour} {
		h, err := p.Attach(t.Context(), "j", oldToken, ttl)
		if err == nil {
			_, err = h.Renew(t.Context())
		}
		s := backendtest.InspectOne(t, p, "j")
		if err != nil || s.Fence != fence || s.Holders[0].Held > backendtest.Patience || s.Holders[0].Left < ttl-backendtest.Patience {
			t.Errorf("%+v, %v", s, err)
		}
		p.mustContain(t, p.lock, fmt.Sprintf(`"ttl":%d,`, ttl.Milliseconds()))
	}
	edit(t, p.c, p.lock, `"held"`, `"tail":true,"held"`)
	if h := backendtest.InspectOne(t, p, "j").Holders[0]; !h.Owner.MinHold {
		t.Errorf("%+v", h)
	}
}

func oldGroup(t *testing.T, p place) {
	apply(t, p.c, op(api.KVLock, p.queue+oldToken, p.session(t), oldEntry("shared", true)),
		op(api.KVLock, p.lock, p.session(t), `{"shared":true,"ttl":600000,"members":{"`+oldToken+`":{"ttl":600000}}}`))
	req := backendtest.Request("j", backendtest.Shared)
	req.TTL = 5 * time.Minute // shorter than the group's
	h := backendtest.MustAcquire(t, p, req)
	p.mustContain(t, p.lock, h.Grant().Token+`":{"ttl":300000,`)
	backendtest.MustRelease(t, h)
	if s, _, err := p.c.Session().Info(list(t, p.c, p.lock)[0].Session, nil); err != nil || s.TTL != "10m0s" {
		t.Errorf("the session of the group is %+v, %v", s, err)
	}
	backendtest.MustAcquire(t, p, backendtest.Detached(backendtest.Request("new", backendtest.Shared), time.Minute))
	p.mustContain(t, p.prefix+"/new/", `"settle":"`)
	p.mustContain(t, p.prefix+".dlock/new/", `"tail":true`)
}

func oldHolderPassesTheLock(t *testing.T, p place) {
	old, req := p.oldHolder(t), backendtest.Request("j", backendtest.Exclusive)
	w := backendtest.Wait(t, p, req)
	backendtest.Eventually(t, "a waiter", func() bool { return len(backendtest.InspectOne(t, p, "j").Waiters) == 1 })
	next := list(t, p.c, p.queue+req.Token)[0]
	apply(t, p.c, op(api.KVUnlock, p.lock, old, ""), op(api.KVLock, p.lock, next.Session, string(next.Value)),
		op(api.KVUnlock, p.queue+oldToken, old, ""), op(api.KVLock, p.queue+oldToken, next.Session, `{"times":1}`))
	h := w.Hold(t)
	edit(t, p.c, p.lock, `"held"`, `"revoked":true,"held"`) // as its release --force does
	if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrRevoked) {
		t.Errorf("renew: %v", err)
	}
	backendtest.MustRelease(t, h)
}

func futureRunIsRepaired(t *testing.T, p place) {
	apply(t, p.c, op(api.KVSet, p.queue+"run/old", "", fmt.Sprintf(`{"start":%d}`, time.Now().AddDate(0, 0, 7).UnixMicro())))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, p, backendtest.Request("j", backendtest.Exclusive)))
	if last := backendtest.InspectOne(t, p, "j").Last; last.Ago == 0 || last.Tracked {
		t.Errorf("last run %+v", last)
	}
}

func unknownFieldsSurvive(t *testing.T, p place) {
	h := backendtest.MustAcquire(t, p, backendtest.Request("j", backendtest.Shared))
	edit(t, p.c, p.prefix, `"ttl"`, `"later":1,"ttl"`)
	if err := h.(backend.Detacher).Detach(t.Context(), time.Hour, nil); err != nil {
		t.Fatal(err)
	}
	p.mustContain(t, p.queue, `"later":1}`)
	if value := string(list(t, p.c, p.lock)[0].Value); strings.Count(value, `"later"`) != 2 {
		t.Errorf("the group is %s", value)
	}
}

func inspectReadsBatches(t *testing.T, p place) {
	const batches, size = 10, 64
	for i := range batches {
		var ops []*api.KVTxnOp
		for j := range size {
			ops = append(ops, op(api.KVSet, fmt.Sprintf("%s.dlock/%d-%d/run/x", p.prefix, i, j), "", `{"start":1}`))
		}
		apply(t, p.c, ops...)
	}
	if all, err := p.Inspect(t.Context()); err != nil || len(all) != batches*size || p.agent.Requests() > batches+3 {
		t.Errorf("%d locks with %d requests, %v", len(all), p.agent.Requests(), err)
	}
}

func everyModeIsDetached(t *testing.T, p place) {
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
		h := backendtest.MustAcquire(t, p, backendtest.Request(mode.String(), mode))
		err := h.(backend.Detacher).Detach(t.Context(), time.Hour, &backend.Result{})
		s := backendtest.InspectOne(t, p, mode.String())
		if err != nil || s.Fence != h.Grant().Fence || !s.Last.Succeeded() || (s.Holders[0].Left-time.Hour).Abs() > backendtest.Patience {
			t.Errorf("%+v, %v", s, err)
		}
	}
}

// endedSessionIsNoWipe ends the session of the second waiter, which has not seen the first holder leave.
func endedSessionIsNoWipe(t *testing.T, p place) {
	h := backendtest.MustAcquire(t, p, backendtest.Detached(backendtest.Request("j", backendtest.Exclusive), time.Hour))
	waiters := func(n int) {
		backendtest.Eventually(t, "the waiters", func() bool { return len(backendtest.InspectOne(t, p, "j").Waiters) == n })
	}
	first := backendtest.Wait(t, p, backendtest.Request("j", backendtest.Exclusive))
	waiters(1)
	req := backendtest.Request("j", backendtest.Exclusive)
	req.TTL = 4 * time.Second
	second := backendtest.Wait(t, p, req)
	waiters(2)
	backendtest.MustRelease(t, h)
	h = first.Hold(t)
	destroy(t, p.c, p.queue, req.Token) // as a restart of its agent does
	waiters(1)
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, second.Hold(t))
}

// forgetIsOneStep counts requests: a further one could meet a new holder, or delete its period.
func forgetIsOneStep(t *testing.T, p place) {
	apply(t, p.c, op(api.KVSet, p.queue+"run/old", "", `{"start":1}`))
	if err := p.Forget(t.Context(), "j"); err != nil || p.agent.Requests() != 3 { // read, ask for permission, delete
		t.Errorf("%d requests, %v", p.agent.Requests(), err)
	}
}

// TestServerWithoutItsData lets the session of the waiter run out during the outage, so only the index shows the loss.
func TestServerWithoutItsData(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	b := open(t, server.URL()+"/x", "")
	for range 20 {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive)))
	}
	first, next := backendtest.Request("j", backendtest.Exclusive), backendtest.Request("j", backendtest.Exclusive)
	first.TTL, next.TTL = 8*time.Second, time.Second
	h, w := backendtest.MustAcquire(t, b, first), backendtest.Wait(t, b, next)
	backendtest.Eventually(t, "a waiter", func() bool {
		s := backendtest.InspectOne(t, b, "j")
		return len(s.Waiters) == 1 && s.Waiters[0].Waiting > next.TTL
	})
	server.Wipe()
	fence := w.Hold(t).Grant().Fence
	if early := h.Grant().Lease.Deadline().Sub(boottime.Now()); early > 0 || fence <= h.Grant().Fence {
		t.Errorf("the waiter came %v too early, with the fencing token %d after %d", early, fence, h.Grant().Fence)
	}
}
