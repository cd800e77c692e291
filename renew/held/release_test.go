package held

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/cleanup"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestDetachKeepsTheRestOfTheMinimum(t *testing.T) {
	for _, tt := range []struct {
		ran, detached time.Duration
		canDetach     bool
		releases      int32
	}{{20 * time.Minute, 40 * time.Minute, true, 0}, {2 * time.Hour, 0, true, 1}, {20 * time.Minute, 0, false, 1}} {
		virtualtime.Test(t, func(t *testing.T) {
			f := &fake{}
			var hold backend.Hold = f
			if !tt.canDetach {
				hold = struct{ backend.Hold }{f}
			}
			l, err := Keep(t.Context(), hold, Options{})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(tt.ran)
			if err := l.Detach(t.Context(), time.Hour, nil); err != nil || f.detached != tt.detached || f.releases.Load() != tt.releases {
				t.Errorf("%+v: %v, detached for %v, %d releases", tt, err, f.detached, f.releases.Load())
			}
		})
	}
}

func TestJobWithALongLeaseHasLongerForItsRelease(t *testing.T) {
	for _, forJob := range []bool{true, false} {
		l, err := Keep(t.Context(), &fake{lease: backend.Lease{Sent: boottime.Now(), TTL: time.Hour}}, Options{ForJob: forJob})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Stop(); err != nil || (l.FinishLimit() >= time.Minute) != forJob {
			t.Errorf("for a job %v: the limit is %v, error %v", forJob, l.FinishLimit(), err)
		}
	}
}

func TestUndoAllReportsOnlyLocksThatMayBeLeft(t *testing.T) {
	for answer, want := range map[error]int{nil: 0, backend.ErrLost: 0, backend.ErrNoAnswer: 1} {
		virtualtime.Test(t, func(t *testing.T) {
			scope := cleanup.Scope{Group: new(cleanup.Group), Request: backend.Request{Token: "token", TTL: time.Hour}}
			f := &fake{release: func(context.Context) error { return answer }}
			l, err := Keep(cleanup.With(t.Context(), scope), f, Options{})
			if err != nil {
				t.Fatal(err)
			}
			UndoAll([]*Lock{nil, l})
			if left := scope.Group.Wait(t.Context()); len(left) != want || f.releases.Load() != 1 {
				t.Errorf("answer %v: %d locks may be left after %d releases, want %d", answer, len(left), f.releases.Load(), want)
			}
		})
	}
}
