package file

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

func TestDamagedPeriod(t *testing.T) {
	for content, want := range map[string]error{"garbage": backend.ErrUnavailable, "": nil, "\x00\x00\x00": nil} {
		dir := t.TempDir()
		b := New(Options{Dir: dir})
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive)))
		if err := os.WriteFile(filepath.Join(dir, "j"+stateSuffix, periodName), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := b.LoadPeriod(t.Context(), "j"); !errors.Is(err, want) || backend.Retryable(err) {
			t.Errorf("period %q: %v, want a final %v", content, err, want)
		}
		forget := b.Forget(t.Context(), "j")
		if p, err := b.LoadPeriod(t.Context(), "j"); forget != nil || err != nil || p.Text != nil {
			t.Errorf("period %q after forget: %q, %v, %v", content, p.Text, forget, err)
		}
	}
}
