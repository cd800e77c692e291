package backendtest

import (
	"testing"

	"github.com/dlock/dlock/backend"
)

func closeEndsWaits(t *testing.T, e *env) {
	holder := e.acquire(t, Request("a", Exclusive))
	other, waiters := "a", 2
	if e.SlowTogether {
		other, waiters = "b", 1
		e.acquire(t, Request(other, Exclusive))
	}
	b := e.Dial(e.namespace)
	first := Wait(t, b, Request("a", Exclusive))
	second := Wait(t, b, Request(other, Exclusive))
	e.inQueue(t, "a", waiters)
	e.inQueue(t, other, waiters)
	if err := b.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	_, later := b.Acquire(t.Context(), Request("free", Exclusive))
	for _, err := range []error{first.Err(t), second.Err(t), later} {
		mustBe(t, "acquire with a closed backend", err, backend.ErrClosed)
		if backend.Retryable(err) {
			t.Errorf("%v is not final", err)
		}
	}
	e.inQueue(t, "a", 0)
	e.inQueue(t, other, 0)
	MustRelease(t, holder)
	e.acquire(t, Request("a", Exclusive))
}
