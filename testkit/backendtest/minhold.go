package backendtest

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// mustDetach detaches a hold, and closes its client as the end of dlock would.
func mustDetach(t *testing.T, b backend.Backend, h backend.Hold, left time.Duration, ran *backend.Result) {
	t.Helper()
	d, ok := h.(backend.Detacher)
	if !ok {
		t.Fatalf("%T cannot be detached", h)
	}
	if err := d.Detach(t.Context(), left, ran); err != nil {
		t.Fatalf("detach: %v", err)
	}
	if err := b.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

func runIsDetached(t *testing.T, e *env) {
	b, ran := e.Dial(e.namespace), &backend.Result{Took: time.Second, ExitCode: 3}
	mustDetach(t, b, MustAcquire(t, b, run("one")), time.Hour, ran)
	busy := e.busy(t, run("two"))
	s := InspectOne(t, e.client(t), "j")
	if len(s.Holders) != 1 || len(busy.Holders) != 1 {
		t.Fatalf("holders %+v and %+v, want one", s.Holders, busy.Holders)
	}
	h := s.Holders[0]
	if h.Owner.Kind != backend.Detached || !h.Owner.MinHold || !busy.Holders[0].Owner.MinHold || h.Left+h.Extra < time.Hour-Patience {
		t.Errorf("holder %+v, want a detached one for an hour", h)
	}
	mustRemember(t, "while it is detached", s.Last, "one", ran)
	if _, err := removePatiently(t, e.client(t), "j", h.Token, false); err != nil {
		t.Fatalf("revoke: %v", err)
	}
	e.free(t, run("two"))
}

func detachedRunEnds(t *testing.T, e *env) {
	b, ran := e.Dial(e.namespace), &backend.Result{Took: time.Second}
	h := MustAcquire(t, b, run("one"))
	w := e.wait(t, run("two"), 1)
	lease := backend.Lease{Sent: boottime.Now(), TTL: 2 * time.Second}
	mustDetach(t, b, h, lease.TTL, ran)
	next := w.Hold(t)
	if early := lease.Deadline().Sub(boottime.Now()); early > 0 {
		t.Errorf("the waiter got the lock %v too early", early)
	}
	mustRemember(t, "the next grant", next.Grant().Last, "one", ran)
	MustRelease(t, next)
}
