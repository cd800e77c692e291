package kubernetes

import "testing"

// Renewals may be dated ahead, and a client that counts in seconds may release at the time at which it acquired.
func TestQuickReleaseIsNoRestore(t *testing.T) {
	const first, second = "2026-01-01T00:00:00.000000Z", "2026-01-01T00:00:01.000000Z"
	held := &lease{Spec: spec{Holder: "a", Acquired: first, Renewed: second}}
	for holder, want := range map[string]bool{"": true, "a": false} {
		next := lease{Spec: spec{Holder: holder, Acquired: first, Renewed: first}}
		if got := next.follows(held); got != want {
			t.Errorf("with the holder %q, follows = %v", holder, got)
		}
	}
}
