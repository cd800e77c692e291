package kubernetes

import (
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
)

// follows reports whether l can be a later version of earlier. Otherwise the Lease was deleted, or restored from a backup.
func (l *lease) follows(earlier *lease) bool {
	switch {
	case l.Metadata.UID != earlier.Metadata.UID, l.Spec.Transitions < earlier.Spec.Transitions:
		return false
	case l.Spec.Holder == earlier.Spec.Holder && l.Spec.Acquired == earlier.Spec.Acquired && l.Spec.Renewed != "":
		return l.Spec.Renewed >= earlier.Spec.Renewed
	}
	return true
}

// reserve gives a lock that has vanished to a placeholder for its last holder, whose command may still run. That also
// keeps out newcomers.
func (s *state) reserve(last backend.Owner, left time.Duration) error {
	if last.Kind != backend.Run {
		last.Kind = backend.Detached
	}
	last.Reason = "the service has lost this lock, and the command may still run"
	err := s.take(backend.Request{Token: uuid.NewString(), Mode: backend.Mode{Kind: backend.Exclusive}, Owner: last, TTL: left})
	s.extend(left)
	return err
}
