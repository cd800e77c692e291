//go:build !portable

package file

import "testing"

func TestGeneratedNamesDoNotPileUp(t *testing.T) {
	b := New(Options{Dir: t.TempDir(), Namespace: "previews"})
	if left := forgetAfterUse(t, b, "pr-17", nil); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
