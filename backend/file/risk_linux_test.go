package file

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

// A test cannot mount these file systems, so it lists that of its own directory among them.
func TestRisksCauseOneWarning(t *testing.T) {
	dir := t.TempDir()
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	defer delete(unreliableFS, uint32(st.Type))
	for _, c := range []struct {
		magic  uint32
		opts   Options
		words  string
		alerts int
	}{
		{0x6a656a63, Options{}, "Docker Desktop", 1},
		{0x19830326, Options{}, "BeeGFS", 1},
		{0x19830326, Options{Network: true}, "BeeGFS", 0},
		{0, Options{homeRisk: risk{"another HOME", "move it"}}, "another HOME", 1},
	} {
		unreliableFS[uint32(st.Type)] = unreliableFS[c.magic]
		var alerts []string
		c.opts.Dir = dir
		c.opts.Alert = func(msg string) { alerts = append(alerts, msg) }
		b := New(c.opts)
		for range 2 {
			backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive)))
		}
		if len(alerts) != c.alerts || strings.Count(strings.Join(alerts, ""), c.words) != c.alerts {
			t.Errorf("%q, want %d about %s", alerts, c.alerts, c.words)
		}
		checks := b.Check(t.Context(), 0)
		if !slices.ContainsFunc(checks, func(k backend.Check) bool { return k.Level == backend.Warn && strings.Contains(k.Text, c.words) }) {
			t.Errorf("doctor does not warn about %s: %+v", c.words, checks)
		}
	}
}
