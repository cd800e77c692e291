package file

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

func TestCancelledFlockLeavesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	open := func() *os.File {
		f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	held, wanted := open(), open()
	if err := flock(held, unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	cause := errors.New("enough")
	goroutines, threads := 0, 0
	for round := range 300 {
		if round == 10 { // by now everything runs that is started only once
			goroutines, threads = runtime.NumGoroutine(), countThreads(t)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Duration(round%7)*100*time.Microsecond, func() { cancel(cause) })
		if err := flockContext(ctx, wanted, unix.LOCK_EX); !errors.Is(err, cause) {
			t.Fatalf("round %d: %v", round, err)
		}
	}
	backendtest.Eventually(t, "no goroutine is left over", func() bool { return runtime.NumGoroutine() <= goroutines })
	if n := countThreads(t); n > threads+20 {
		t.Errorf("%d threads, at first %d", n, threads)
	}
	unlock(held)
	if err := flock(open(), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		t.Errorf("a cancelled wait holds the lock: %v", err)
	}
}

func countThreads(t *testing.T) int {
	t.Helper()
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	return len(tasks)
}

func TestWonFlockIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := flockContext(t.Context(), f, unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	other, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := flock(other, unix.LOCK_SH|unix.LOCK_NB); !errors.Is(err, errWouldBlock) {
		t.Errorf("the lock is not held: %v", err)
	}
}

// TestKindOfFileSystem uses the magic number of NFS, since a test cannot mount a network file system.
func TestKindOfFileSystem(t *testing.T) {
	nfs := refuseMagic(0x6969, "/locks")
	for _, c := range []struct {
		err      error
		accepted bool
		private  string
		want     backend.Level
	}{
		{nil, false, "", backend.OK},
		{nil, true, "", backend.OK},
		{nil, false, "this container", backend.Warn},
		{nfs, true, "", backend.Warn},
		{nfs, false, "", backend.Fail},
	} {
		if got := kindResult(c.err, c.accepted, c.private); got.Level != c.want {
			t.Errorf("%v, accepted %v: %+v, want %s", c.err, c.accepted, got, c.want)
		}
	}
}

func TestCheckOfNoDirectory(t *testing.T) {
	checks := New(Options{Dir: t.TempDir() + "/none"}).Check(t.Context(), 0)
	if len(checks) != 1 || checks[0].Level != backend.Fail || checks[0].Name != "directory" {
		t.Errorf("%+v, want a directory that is missing", checks)
	}
}

func TestNetworkFileSystemsAreRefused(t *testing.T) {
	for magic, name := range map[uint32]string{
		unix.NFS_SUPER_MAGIC: "nfs", unix.SMB_SUPER_MAGIC: "smb", unix.CIFS_SUPER_MAGIC: "cifs", unix.SMB2_SUPER_MAGIC: "smb2",
		unix.V9FS_MAGIC: "9p", unix.FUSE_SUPER_MAGIC: "fuse", unix.AFS_SUPER_MAGIC: "afs", unix.AFS_FS_MAGIC: "afs",
		unix.CEPH_SUPER_MAGIC: "ceph", unix.OCFS2_SUPER_MAGIC: "ocfs2", unix.CODA_SUPER_MAGIC: "coda",
	} {
		err := refuseMagic(magic, "/dir")
		if !errors.Is(err, backend.ErrUnavailable) {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for _, want := range []string{"(" + name + ")", "file:///dir?network=ok"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, which lacks %q", name, err, want)
			}
		}
	}
	for _, magic := range []uint32{
		unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, 0x2FC12FC1, // zfs
	} {
		if err := refuseMagic(magic, "/dir"); err != nil {
			t.Errorf("%#x: %v", magic, err)
		}
	}
}
