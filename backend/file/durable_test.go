package file

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/boottime"
)

// powerFailures has what can become of the record if the last change hasn't reached the disk.
var powerFailures = map[string]func(record, spare string) error{
	"old names":       func(record, spare string) error { return os.Rename(spare, record) },
	"an empty record": func(record, _ string) error { return os.Truncate(record, 0) },
	"half a record":   func(record, _ string) error { return os.Truncate(record, 30) },
}

func cutPower(t *testing.T, b *Backend, damage func(record, spare string) error) {
	t.Helper()
	rebootAfter(t, b, time.Duration(boottime.Now())+time.Hour)
	dir := filepath.Join(b.opts.Dir, "j"+stateSuffix)
	if err := damage(filepath.Join(dir, recordName), filepath.Join(dir, spareName)); err != nil {
		t.Fatal(err)
	}
}

func TestPauseOutlastsAPowerFailure(t *testing.T) {
	for name, damage := range powerFailures {
		t.Run(name, func(t *testing.T) {
			b := newBackend(t)
			pause(t, b)
			cutPower(t, b, damage)
			mustBePaused(t, b, 3*time.Hour)
		})
	}
}

func TestPowerFailureBringsNoLockBack(t *testing.T) {
	for name, damage := range powerFailures {
		t.Run("release, "+name, func(t *testing.T) {
			b := newBackend(t)
			mustRelease(t, pause(t, b))
			cutPower(t, b, damage)
			mustRelease(t, mustAcquire(t, b, noWait(request("j", exclusive))))
		})
		t.Run("release --force, "+name, func(t *testing.T) {
			b := newBackend(t)
			if _, err := b.Revoke(t.Context(), "j", pause(t, b).Grant().Token, false); err != nil {
				t.Fatal(err)
			}
			cutPower(t, b, damage)
			mustRelease(t, mustAcquire(t, b, noWait(request("j", exclusive))))
		})
	}
}

// Earlier releases leave a released lock in the spare record.
func TestSpareHoldsNoLockWithoutAReboot(t *testing.T) {
	b := newBackend(t)
	token := pause(t, b).Grant().Token
	if err := os.Remove(filepath.Join(b.opts.Dir, "j"+stateSuffix, recordName)); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Attach(t.Context(), "j", token, 0); !errors.Is(err, backend.ErrLost) {
		t.Errorf("got %v, want ErrLost", err)
	}
}

func TestWhichChangesWaitForTheDisk(t *testing.T) {
	const now = record.Time(1)
	lease := func(left time.Duration) []record.Holder { return []record.Holder{{Token: "a", Expires: now.Add(left)}} }
	run := []record.Holder{{Token: "a"}}
	minHold := []record.Holder{{Token: "a", Expires: now.Add(time.Hour), Owner: backend.Owner{MinHold: true}}}
	for _, tt := range []struct {
		what          string
		before, after []record.Holder
		want          bool
	}{
		{"a pause", nil, lease(time.Hour), true},
		{"more time", lease(time.Hour), lease(2 * time.Hour), true},
		{"a release", lease(30 * time.Second), nil, true},
		{"a short lease", nil, lease(30 * time.Second), false},
		{"a step's renewal", lease(time.Hour), lease(time.Hour + 5*time.Second), false},
		{"the start of a run", nil, run, false},
		{"the end of a run", run, nil, false},
		{"--min-hold", run, minHold, false},
	} {
		s := &stored{now: now}
		s.Holders = tt.before
		before := s.lastingLeases()
		s.Holders = tt.after
		if got := s.mustBeDurable(before); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.what, got, tt.want)
		}
	}
}
