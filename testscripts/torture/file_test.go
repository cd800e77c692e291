//go:build testall

package torture_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testscripts/torture"
)

func fileService(t *testing.T) (torture.Service, []torture.Fault) {
	dir := filepath.Join(t.TempDir(), "locks")
	open := func(string) backend.Backend { return file.New(file.Options{Dir: dir}) }
	return torture.Service{
		Name: "file", URL: "file://" + dir, Ways: []string{"file://" + dir}, Open: open,
		Leftovers: func() []string {
			contendOnce(t, open(""))
			left := sweep(open(""))
			processes, _ := filepath.Glob(filepath.Join(dir, "t.dlock", "process-*"))
			return append(left, processes...)
		},
	}, torture.ProcessFaults()
}

// contendOnce removes the files of killed waiters, which only a request that finds the lock busy looks at.
func contendOnce(t *testing.T, b backend.Backend) {
	defer b.Close()
	ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
	defer cancel()
	hold, err := b.Acquire(ctx, backendtest.NoWait(backendtest.Request("t", backendtest.Exclusive)))
	if err != nil {
		return // sweep reports a lock that stays unavailable
	}
	backendtest.MustBeBusy(t, b, backendtest.Request("t", backendtest.Exclusive))
	backendtest.MustRelease(t, hold)
}

func TestKilledWaitersFileIsNoLeftover(t *testing.T) {
	service, _ := fileService(t)
	state := filepath.Join(strings.TrimPrefix(service.URL, "file://"), "t.dlock")
	if err := os.MkdirAll(state, 0o700); err != nil {
		t.Fatal(err)
	}
	waiter, err := os.Create(filepath.Join(state, "process-waiter"))
	if err != nil {
		t.Fatal(err)
	}
	defer waiter.Close()
	leftoversAfter := func(how int) []string {
		if err := unix.Flock(int(waiter.Fd()), how); err != nil {
			t.Fatal(err)
		}
		return service.Leftovers()
	}
	if left := leftoversAfter(unix.LOCK_EX); !slices.Equal(left, []string{waiter.Name()}) {
		t.Errorf("while the waiter lives: got %v, want its file", left)
	}
	if left := leftoversAfter(unix.LOCK_UN); len(left) > 0 {
		t.Errorf("after its death: got %v, want nothing", left)
	}
}
