//go:build testall

package redis

import (
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/redistest"
)

func TestVersionsWritableReplica(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t)
	primary.Stop() // so that the replica never loads data
	s := redistest.Start(t, "--replica-read-only", "no")
	redistest.Do(t, s.Client(), "replicaof", "127.0.0.1", primary.Port)
	fails(t, tryAcquire(t, at(t, s.Addr())), backend.ErrUnavailable, "is a writable replica")
}
