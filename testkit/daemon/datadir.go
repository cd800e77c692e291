package daemon

import (
	"os"
	"syscall"
	"testing"
)

const (
	// memory is a file system in memory, on systems that have one.
	memory = "/dev/shm"
	// room is the free space that the servers of parallel tests need there, in bytes. Docker's default is only 64 MiB.
	room = 1 << 30
)

// Dir creates a directory that is removed after the test.
func Dir(t testing.TB) string {
	t.Helper()
	return dirBelow(t, os.TempDir())
}

// DirInMemory creates a directory that is removed after the test, in memory if there is room. Use it for a server that
// calls fsync: a busy disk can block that call for longer than the leases of the tests.
func DirInMemory(t testing.TB) string {
	t.Helper()
	return dirBelow(t, parent(memory, room))
}

// parent returns preferred if it has that many free bytes, and otherwise the directory for temporary files.
func parent(preferred string, bytes uint64) string {
	var fs syscall.Statfs_t
	if syscall.Statfs(preferred, &fs) != nil || uint64(fs.Bavail)*uint64(fs.Bsize) < bytes {
		return os.TempDir()
	}
	return preferred
}

// dirBelow creates a directory in parent that is removed after the test. Its name is short, since the path of a Unix
// socket is limited.
func dirBelow(t testing.TB, parent string) string {
	t.Helper()
	dir, err := os.MkdirTemp(parent, "dlock")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
