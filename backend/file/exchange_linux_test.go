//go:build !portable

package file

import (
	"os"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// TestLastRunAfterAPowerFailure checks that an old version of the record does not hide a run that the
// spare record contains.
func TestLastRunAfterAPowerFailure(t *testing.T) {
	b := newBackend(t)
	mustRelease(t, mustAcquire(t, b, request("j", exclusive)))
	old, err := os.ReadFile(recordPath(b))
	if err != nil {
		t.Fatal(err)
	}
	h := mustAcquire(t, b, request("j", exclusive))
	if err := h.Release(t.Context(), &backend.Result{}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(recordPath(b), old, 0o600); err != nil {
		t.Fatal(err)
	}
	uptime := time.Duration(boottime.Now())
	reboot(t, b, uptime+uptime+time.Hour)
	mustHaveRun(t, inspectOne(t, b, "j").Last, uptime+time.Hour, nil)
}
