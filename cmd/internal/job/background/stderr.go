package background

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// Stderr returns a writer for the standard error of the process. Call it before Detach. grace is the time from SIGTERM to
// SIGKILL.
func (l *Link) Stderr(grace time.Duration) io.Writer {
	s := &stderr{link: l}
	if !s.isCurrent(os.Stderr) {
		return s
	}
	if fd, err := unix.FcntlInt(2, unix.F_DUPFD_CLOEXEC, 0); err == nil {
		s.shared = os.NewFile(uintptr(fd), "standard error")
		go s.dropShared(grace)
	}
	return s
}

// stderr writes to the standard error of another process.
type stderr struct {
	link *Link

	mu      sync.Mutex
	shared  *os.File // a copy of it, for the messages that explain the end of the process; may be nil
	written bool
}

// isCurrent reports whether f is the standard error of the process.
func (s *stderr) isCurrent(f *os.File) bool {
	ours, err := f.Stat()
	theirs, err2 := os.Stat(fmt.Sprintf("/proc/%d/fd/2", s.link.Process.PID))
	return err == nil && err2 == nil && os.SameFile(ours, theirs)
}

// dropShared closes the copy soon after the process has closed its own, so that nobody waits for the end of a pipe. If the
// process has ended after a message, more messages about its steps may follow within grace. The copy must not stay
// longer: a reader such as tee may be one of the steps that keep the lock.
func (s *stderr) dropShared(grace time.Duration) {
	for s.isCurrent(s.shared) {
		time.Sleep(time.Second)
	}
	time.Sleep(time.Second) // the first message may be on its way
	s.mu.Lock()
	written := s.written
	s.mu.Unlock()
	if written && !s.link.Alive() {
		time.Sleep(grace)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shared.Close()
	s.shared = nil
}

// Write implements io.Writer.
func (s *stderr) Write(text []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written, err = true, os.ErrProcessDone
	if (s.shared == nil || !s.isCurrent(s.shared)) && s.link.Alive() {
		n, err = proc.WriteStderr(s.link.Process.PID, text)
	}
	if err != nil && s.shared != nil {
		return s.shared.Write(text)
	}
	return n, err
}
