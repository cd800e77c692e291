//go:build testall

package redis

import (
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

func TestSilentTakeLeavesNoLock(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	backendtest.RunSilentTake(t, server.Addr(), func(addr string) backend.Backend { return at(t, addr) })
}

func TestReleaseByAnotherProcessBlocksTheToken(t *testing.T) {
	t.Parallel()
	b := at(t, redistest.Start(t).Addr())
	req := backendtest.Detached(backendtest.Request("job", backendtest.Exclusive), time.Hour)
	backendtest.MustAcquire(t, b, req)
	h, err := b.Attach(t.Context(), req.Name, req.Token, 0)
	if err != nil {
		t.Fatal(err)
	}
	backendtest.MustRelease(t, h)
	if _, err := b.Acquire(t.Context(), req); !errors.Is(err, backend.ErrLost) {
		t.Errorf("the late take: %v, want %v", err, backend.ErrLost)
	}
}
