//go:build !portable

package file

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/testkit/backendtest"
)

func TestParseKernelLocks(t *testing.T) {
	const text = `1: FLOCK  ADVISORY  WRITE 4242 08:01:131099 0 EOF
1: -> FLOCK  ADVISORY  WRITE 4243 08:01:131099 0 EOF
1:  -> FLOCK  ADVISORY  READ 4244 08:01:131099 0 EOF
2: POSIX  ADVISORY  WRITE 77 08:01:131099 0 EOF
3: OFDLCK ADVISORY  READ  -1 00:05:11 0 EOF
4: FLOCK  ADVISORY  READ -1 fe:0a:7 0 EOF
5: FLOCK  ADVISORY  READ
6: FLOCK  ADVISORY  READ x fe:0a:7 0 EOF
7: FLOCK  ADVISORY  READ 5 fe:0a 0 EOF
8: FLOCK  ADVISORY  READ 5 zz:0a:7 0 EOF
9: LEASE  ACTIVE    WRITE 5 fe:0a:7 0 EOF

->
8: ->
`
	want := kernelLocks{
		{8, 1, 131099}:  {{pid: 4242}, {pid: 4243, waiting: true}, {pid: 4244, shared: true, waiting: true}},
		{0xfe, 0x0a, 7}: {{pid: -1, shared: true}},
	}
	if got := parseKernelLocks(text, "FLOCK"); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

func FuzzParseKernelLocks(f *testing.F) {
	f.Add("1: FLOCK  ADVISORY  WRITE 4242 08:01:131099 0 EOF\n1: -> FLOCK  ADVISORY  READ 4243 08:01:131099 0 EOF\n")
	f.Add("->\n: ->\n1: -> FLOCK")
	f.Fuzz(func(t *testing.T, text string) {
		locks := parseKernelLocks(text+"\n9: FLOCK  ADVISORY  READ 77 08:01:5 0 EOF\n", "FLOCK")[inode{8, 1, 5}]
		if len(locks) == 0 || locks[len(locks)-1] != (kernelLock{pid: 77, shared: true}) {
			t.Errorf("the text hides the holder on the next line: %+v", locks)
		}
	})
}

// TestWaiterNoticesAReplacedLockFile replaces the lock file while a waiter waits for a detached lock to end.
func TestWaiterNoticesAReplacedLockFile(t *testing.T) {
	b := newBackend(t)
	detached := mustAcquire(t, b, backendtest.Detached(request("j", exclusive), time.Hour))
	next := backendtest.Wait(t, b, request("j", exclusive))
	path := filepath.Join(b.opts.Dir, "j.lock")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	other, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := flock(other, unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	mustRelease(t, detached)
	backendtest.Eventually(t, "the waiter waits for the new lock file", func() bool { return countLocks(t, path) == 2 })
	unlock(other)
	mustRelease(t, next.Hold(t))
}

// TestWaitersOutlastTheHolderOfRemovedFiles uses a slot, from which the kernel lock excludes no other slot.
func TestWaitersOutlastTheHolderOfRemovedFiles(t *testing.T) {
	for _, removed := range []string{".", "j.dlock", "j.dlock/record"} {
		t.Run(removed, func(t *testing.T) {
			t.Parallel()
			b, slot := newBackend(t), backendtest.Slots(1)
			h := mustAcquire(t, b, request("j", slot))
			old, err := os.Open(filepath.Join(b.opts.Dir, "j.lock"))
			if err != nil {
				t.Fatal(err)
			}
			defer old.Close()
			first, second := backendtest.Wait(t, b, request("j", slot)), backendtest.Wait(t, b, request("j", slot))
			if err := os.Rename(filepath.Join(b.opts.Dir, removed), filepath.Join(t.TempDir(), "gone")); err != nil {
				t.Fatal(err)
			}
			backendtest.Eventually(t, "both wait for the old lock file", func() bool { return blockedOn(old) == 2 })
			first.Cancel(context.Canceled)
			if err := first.Err(t); !errors.Is(err, context.Canceled) {
				t.Errorf("cancelled wait: %v", err)
			}
			_ = h.Release(t.Context(), nil)
			next := second.Hold(t)
			if next.Grant().Fence <= h.Grant().Fence {
				t.Errorf("fencing token %d after %d", next.Grant().Fence, h.Grant().Fence)
			}
			mustRelease(t, next)
		})
	}
}

// blockedOn returns how many requests wait for the kernel lock on f.
func blockedOn(f *os.File) (n int) {
	var st unix.Stat_t
	_ = unix.Fstat(int(f.Fd()), &st)
	for _, k := range readKernelLocks()[inodeOf(st)] {
		if k.waiting {
			n++
		}
	}
	return n
}
