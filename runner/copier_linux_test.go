package runner

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func startCopier(t *testing.T, path string) *Copier {
	t.Helper()
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	c, err := StartCopier(log)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCopierDropsWhatTheLogRefuses(t *testing.T) {
	t.Parallel()
	c := startCopier(t, "/dev/full")
	if _, err := c.Input().Write(make([]byte, 8*pipeSize)); err != nil {
		t.Error(err)
	}
	if err := c.Finish(); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("got %v, want ENOSPC", err)
	}
}

// Linux shrinks all new pipes of a user whose pipes exceed 64 MiB together.
func TestCopierLeavesRoomForOtherPipes(t *testing.T) {
	t.Parallel()
	c := startCopier(t, os.DevNull)
	size, err := unix.FcntlInt(c.Input().Fd(), unix.F_GETPIPE_SZ, 0)
	if err := errors.Join(err, c.Finish()); err != nil || 200*size > 64<<20 {
		t.Errorf("200 jobs with a pipe of %d bytes would reach the limit (%v)", size, err)
	}
}

func TestFinishWaitsForAllOutputInAnEnlargedPipe(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "log")
	c := startCopier(t, path)
	daemon, _ := unix.FcntlInt(c.Input().Fd(), unix.F_DUPFD_CLOEXEC, 0)
	defer unix.Close(daemon)
	size, err := unix.FcntlInt(c.Input().Fd(), unix.F_SETPIPE_SZ, 4*pipeSize)
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Input().Write(make([]byte, size))
	err = errors.Join(err, c.Finish())
	if text, _ := os.ReadFile(path); err != nil || len(text) != size {
		t.Errorf("the log has %d of %d bytes (%v)", len(text), size, err)
	}
}

func TestCopiersOfOneLogTearNoLines(t *testing.T) {
	t.Parallel()
	const lines = 20_000
	path := filepath.Join(t.TempDir(), "log")
	jobs := [][]byte{[]byte("the first job's line\n"), []byte("a line of the second job\n")}
	var running sync.WaitGroup
	for _, line := range jobs {
		c := startCopier(t, path)
		running.Go(func() {
			for range lines {
				_, _ = c.Input().Write(line) // the count shows a failure
			}
			if err := c.Finish(); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	text, _ := os.ReadFile(path)
	for _, line := range jobs {
		if n := bytes.Count(text, line); n != lines {
			t.Errorf("the log has %q %d times, want %d", line, n, lines)
		}
	}
}
