package backendtest

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
)

// run returns a request of a host that leaves a last run.
func run(host string) backend.Request {
	req := Request("j", Exclusive)
	req.Owner.Host = host
	return req
}

// mustRemember checks the last run in a grant, or in what inspect shows.
func mustRemember(t *testing.T, where string, last *backend.LastRun, host string, result *backend.Result) {
	t.Helper()
	if last == nil {
		t.Fatalf("%s: no last run, want that of %s", where, host)
	}
	sameResult := last.Result == result || last.Result != nil && result != nil && *last.Result == *result
	if last.Host != host || !sameResult || !last.Tracked || last.Ago < 0 || last.Ago > Patience {
		t.Errorf("%s: last run %+v with result %+v, want that of %s with %+v", where, last, last.Result, host, result)
	}
}

// mustKnowSuccess checks that a last run without success knows a successful one before it.
func mustKnowSuccess(t *testing.T, where string, last *backend.LastRun) {
	t.Helper()
	if last.SinceSuccess() <= last.Ago {
		t.Errorf("%s: last run %+v, want it to know the last success", where, last)
	}
}

func (e *env) lastRunShown(t *testing.T) *backend.LastRun {
	t.Helper()
	return InspectOne(t, e.client(t), "j").Last
}

func mustEnd(t *testing.T, h backend.Hold, ran *backend.Result) {
	t.Helper()
	if err := h.Release(t.Context(), ran); err != nil {
		t.Errorf("release: %v", err)
	}
}

func lastRun(t *testing.T, e *env) {
	first := e.acquire(t, run("one"))
	if last := first.Grant().Last; last != nil || e.lastRunShown(t) != nil {
		t.Errorf("a new lock has the last run %+v", last)
	}
	ended := &backend.Result{Took: 1500 * time.Millisecond}
	mustEnd(t, first, ended)
	mustRemember(t, "after a run", e.lastRunShown(t), "one", ended)
	if list, err := inspectPatiently(t.Context(), e.client(t)); err != nil || len(list) != 1 || list[0].Name != "j" {
		t.Errorf("inspect of all: %+v, %v; want the free lock with its last run", list, err)
	} else {
		mustRemember(t, "in the list", list[0].Last, "one", ended)
	}

	second := e.acquire(t, run("two"))
	mustRemember(t, "the next grant", second.Grant().Last, "one", ended)
	mustEnd(t, second, nil)
	mustRemember(t, "after a release without a run", e.lastRunShown(t), "one", ended)

	failed := &backend.Result{Took: time.Hour, ExitCode: 3}
	third := e.acquire(t, run("three"))
	waiter := e.wait(t, run("four"), 1)
	mustEnd(t, third, failed)
	fourth := waiter.Hold(t)
	mustRemember(t, "the grant of a waiter", fourth.Grant().Last, "three", failed)
	mustEnd(t, fourth, nil)

	if e.limits.NoDetached == "" { // dlock acquire runs no command
		MustRelease(t, e.acquire(t, Detached(run("five"), time.Hour)))
	}
	last := e.lastRunShown(t)
	mustRemember(t, "at the end", last, "three", failed)
	mustKnowSuccess(t, "after a failed run", last)
}

// lastSuccess lets runs end in another order than they started.
func lastSuccess(t *testing.T, e *env) {
	first, second := e.acquire(t, Request("j", Shared)), e.acquire(t, Request("j", Shared))
	mustEnd(t, second, &backend.Result{ExitCode: 1})
	if last := e.lastRunShown(t); last.SinceSuccess() != 0 {
		t.Errorf("without a success, the last run is %+v", last)
	}
	mustEnd(t, first, &backend.Result{})
	if last := e.lastRunShown(t); last.SinceSuccess() == 0 {
		t.Errorf("after a success, the last run is %+v", last)
	}
}

func crashedRun(t *testing.T, e *env) {
	mustEnd(t, e.acquire(t, run("zero")), &backend.Result{})
	b := e.Dial(e.namespace)
	req := run("one")
	req.TTL = e.limits.MinTTL
	h := MustAcquire(t, b, req)
	if e.Crash != nil {
		e.Crash(b, h)
	}
	next := e.acquire(t, run("two"))
	mustRemember(t, "the grant after a crash", next.Grant().Last, "one", nil)
	MustRelease(t, next)
	last := e.lastRunShown(t)
	mustRemember(t, "after that", last, "one", nil)
	mustKnowSuccess(t, "after a crash", last)
	mustEnd(t, e.acquire(t, run("three")), &backend.Result{ExitCode: 1})
	mustKnowSuccess(t, "after a crash and a failed run", e.lastRunShown(t))
	if err := b.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}
