package backendtest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
)

func revokeRun(t *testing.T, e *env) {
	h := e.acquire(t, Request("j", Exclusive))
	lost := backend.Lost(h)
	for range 2 { // the second changes nothing
		holder, err := revokePatiently(t.Context(), e.client(t), "j", h.Grant().Token[:8], false)
		if err != nil || holder.Token != h.Grant().Token || holder.Owner.Kind != backend.Run {
			t.Fatalf("revoke: %+v, %v", holder, err)
		}
	}
	if s := InspectOne(t, e.client(t), "j"); len(s.Holders) != 1 || !s.Holders[0].Revoked {
		t.Errorf("holders %+v, want one that is revoked", s.Holders)
	}
	if lost != nil {
		mustBe(t, "notice", Receive(t, lost, "notice of the revocation"), backend.ErrRevoked)
	}
	_, err := renewPatiently(t, h)
	mustBe(t, "renewal of a revoked hold", err, backend.ErrRevoked)
	e.busy(t, Request("j", Exclusive)) // until its run has released
	if err := h.Release(t.Context(), nil); err != nil {
		t.Errorf("release of a revoked hold: %v", err)
	}
	e.free(t, Request("j", Exclusive))
}

func revokeRunNow(t *testing.T, e *env) {
	h := e.acquire(t, Request("j", Exclusive))
	_, err := removePatiently(t, e.client(t), "j", h.Grant().Token, true)
	if errors.Is(err, backend.ErrUnsupported) {
		if _, err := renewPatiently(t, h); err != nil {
			t.Errorf("a refused revocation changed something: %v", err)
		}
		e.busy(t, Request("j", Exclusive))
		MustRelease(t, h)
		return
	}
	if err != nil {
		t.Fatalf("revoke: %v", err)
	}
	second := e.acquire(t, NoWait(Request("j", Exclusive)))
	mustBeGone(t, h)
	e.busy(t, Request("j", Exclusive))
	MustRelease(t, second)
}

// forgetAfterRevokeNow forgets a lock whose former holder has noticed the loss, and is still stopping its command.
func forgetAfterRevokeNow(t *testing.T, e *env) {
	b := e.client(t)
	for name, mode := range map[string]backend.Mode{"exclusive": Exclusive, "shared": Shared, "slots": Slots(2)} {
		if !slices.Contains(b.Limits().Modes, mode.Kind) {
			continue
		}
		h := e.acquire(t, Request(name, mode))
		if _, err := removePatiently(t, b, name, h.Grant().Token, true); err != nil {
			mustBe(t, "revoke", err, backend.ErrUnsupported)
			MustRelease(t, h)
			continue
		}
		Eventually(t, "the holder notices the loss", func() bool {
			_, err := renewPatiently(t, h)
			return errors.Is(err, backend.ErrLost) || errors.Is(err, backend.ErrRevoked)
		})
		if f, ok := b.(backend.Forgetter); ok {
			if err := forgetPatiently(t, f, name); err != nil {
				t.Errorf("forget %s: %v", name, err)
			}
		}
		mustBeGone(t, h)
	}
}

func revokeFindsOne(t *testing.T, e *env) {
	revoke := func(name, prefix string) error {
		_, err := revokePatiently(t.Context(), e.client(t), name, prefix, false)
		return err
	}
	mustBe(t, "revoke of a lock that never was", revoke("j", "abc"), backend.ErrLost)
	one, two := Request("j", Shared), Request("j", Shared)
	two.Token = one.Token[:24] + two.Token[24:] // still a UUID
	h1, h2 := e.acquire(t, one), e.acquire(t, two)
	mustBe(t, "revoke of nothing", revoke("j", ""), backend.ErrInvalid)
	mustBe(t, "revoke of a stranger", revoke("j", Request("j", Shared).Token), backend.ErrLost)
	mustBe(t, "revoke by a pattern", revoke("j", "*"), backend.ErrLost)
	mustBe(t, "revoke elsewhere", revoke("k", one.Token), backend.ErrLost)
	if commonPrefix := one.Token[:8]; h1.Grant().Token == one.Token { // tokens are ours
		mustBe(t, "revoke of two", revoke("j", commonPrefix), backend.ErrInvalid)
	}
	if err := revoke("j", h2.Grant().Token); err != nil {
		t.Errorf("revoke: %v", err)
	}
	if _, err := renewPatiently(t, h1); err != nil {
		t.Errorf("the other holder was hit: %v", err)
	}
	_, err := renewPatiently(t, h2)
	mustBe(t, "renewal of a revoked hold", err, backend.ErrRevoked)
	MustRelease(t, h1)
	MustRelease(t, h2)
	mustBe(t, "revoke of what was released", revoke("j", one.Token), backend.ErrLost)
}

func revokerIsNamed(t *testing.T, e *env) {
	const who = "ann b|c@web1"
	h := e.acquire(t, Request("j", Exclusive))
	lost := backend.Lost(h)
	if _, err := revokePatiently(backend.WithRevoker(t.Context(), who), e.client(t), "j", h.Grant().Token, false); err != nil {
		t.Fatalf("revoke: %v", err)
	}
	check := func(what string, err error) {
		if !errors.Is(err, backend.ErrRevoked) || !strings.Contains(err.Error(), who) {
			t.Errorf("%s: %v, want a revocation by %s", what, err, who)
		}
	}
	if lost != nil {
		check("notice", Receive(t, lost, "notice of the revocation"))
	}
	_, err := renewPatiently(t, h)
	check("renewal", err)
	MustRelease(t, h)
}
