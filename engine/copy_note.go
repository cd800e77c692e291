package engine

import (
	"context"
	"time"

	"github.com/dlock/dlock/engine/schedule"
)

// A service that dlock copy has filled lacks the checks' memory, and the jobs that were forgotten before. A check couldn't tell
// that from a loss of data, so a copy stores its time in a record that belongs to no job. A real loss erases that too.

// copyMemory is how long a copy explains missing jobs. It only has to last until the checks have been started again.
const copyMemory = 24 * time.Hour

func copyLock() string { return schedule.AlarmLock("copy") }

// NoteCopy stores that histories were copied to the service. It returns no error, since the copy is complete without it.
func (s *Service) NoteCopy(ctx context.Context) { _ = schedule.NoteUse(ctx, s.b, copyLock()) }

// WasCopied reports whether NoteCopy was called recently. If the service doesn't say, it wasn't.
func (s *Service) WasCopied(ctx context.Context) bool {
	stored, err := s.loadRecord(ctx, copyLock())
	if err != nil {
		return false
	}
	ago, noted := schedule.SinceUse(&stored)
	return noted && ago < copyMemory
}
