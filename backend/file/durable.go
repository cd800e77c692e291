package file

import (
	"context"
	"os"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/rules/record"
)

// rebootTime is about how long a machine needs to come back after a power failure. A shorter lease would end in that time,
// so it isn't worth waiting for the disk, and neither are the renewals of a step.
const rebootTime = time.Minute

// lastingLeases returns the end of each lease that outlasts a reboot, by its token.
func (s *stored) lastingLeases() map[string]record.Time {
	ends := map[string]record.Time{}
	for _, h := range s.Holders {
		if outlastsReboot(h) {
			ends[h.Token] = h.Expires
		}
	}
	return ends
}

// mustBeDurable reports whether undoing a change, as a power failure can, would bring back a released lock or cut a lease
// short. before is the result of lastingLeases before that change.
func (s *stored) mustBeDurable(before map[string]record.Time) bool {
	after := s.lastingLeases()
	for token := range before {
		if _, held := after[token]; !held {
			return true
		}
	}
	for token, end := range after {
		if end.Sub(max(before[token], s.now)) > rebootTime {
			return true
		}
	}
	return false
}

// flushRecords writes both records and their directory to the disk. The change is already in effect, so a slow disk is
// no error, and the wait for it ends with ctx.
func (l *lock) flushRecords(ctx context.Context) {
	files := []*os.File{l.state.openUnchecked(recordName), l.state.openUnchecked(spareName), l.state.openUnchecked(".")}
	_, _ = retry.Await(ctx, 0, func() (struct{}, error) {
		for _, f := range files { // both methods accept nil
			_ = f.Sync()
			f.Close()
		}
		return struct{}{}, nil
	})
}
