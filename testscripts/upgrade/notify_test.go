package upgrade

import (
	"slices"
	"strings"
	"testing"
)

// testNotify lets the check of a release look at the lock of --notify: while it is held, when it is free, and after a kill.
// It needs a place without other locks.
func testNotify(t *testing.T, old, url string) {
	before, now := host{t, old, url}, host{t, today, url}
	before.want(0, "run", "--once-per=1d", "watched", "true")
	if message := now.want(0, "inspect", "--check", "--notify", old+" inspect --check && cat"); !strings.Contains(message, "watching 1 job (") {
		t.Errorf("the greeting is %q", message)
	}
	if list := before.inspect(); slices.ContainsFunc(list, func(l lock) bool { return l.Name != "watched" }) {
		t.Errorf("the release lists %+v", list)
	}
	now.shell(`! dlock inspect --check --notify 'kill -9 $PPID'`)
	before.want(0, "inspect", "--check")
	now.want(0, "inspect", "--check")
}
