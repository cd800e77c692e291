package runner

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pipeSize lets a user have 256 logs open. Beyond 64 MiB of pipes, Linux shrinks all new pipes of that user.
const pipeSize = 256 << 10

// copierStartLimit keeps a process that somebody has suspended from holding up the job and its lock forever.
const copierStartLimit = 10 * time.Second

// Copier stands between a command and its log, which the command could otherwise empty with >/dev/stderr. It is a helper in
// a session of its own, so the command's output depends neither on a living dlock nor on a running one. It ends when the
// pipe's last writer has closed it, which for a daemon is long after the run.
type Copier struct {
	input  *os.File     // the command's end of the pipe
	pump   pump         // we keep the other end too, or the command would get SIGPIPE if the process is killed
	runEnd int          // the other end of pump.runEnd
	pid    atomic.Int64 // 0 without a process
	result chan error   // of supervise
}

// StartCopier returns when the process is ready. log must stay open until Finish has returned.
func StartCopier(log *os.File) (*Copier, error) {
	c, err := newCopier(log)
	if err != nil {
		return nil, err
	}
	reports, err := c.start()
	for range guardRestarts {
		if errors.Is(err, io.EOF) { // somebody has killed it
			reports, err = c.start()
		}
	}
	if err != nil {
		c.input.Close()
		c.close()
		return nil, err
	}
	go func() { c.result <- c.supervise(reports) }()
	return c, nil
}

func newCopier(log *os.File) (*Copier, error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return nil, err
	}
	from, input := ends[0], ends[1]
	ours, theirs, err := socketPair()
	if err != nil {
		unix.Close(from)
		unix.Close(input)
		return nil, err
	}
	_ = unix.SetNonblock(from, true)                                  // fails only for a closed descriptor
	_, _ = unix.FcntlInt(uintptr(input), unix.F_SETPIPE_SZ, pipeSize) // the usual size works too
	_ = unix.Fchmod(input, 0o622)                                     // for >/dev/stderr after su. Only the job's processes have a path to it
	return &Copier{
		input:  os.NewFile(uintptr(input), "pipe"),
		pump:   pump{log: int(log.Fd()), from: from, input: input, runEnd: theirs},
		runEnd: ours,
		result: make(chan error, 1),
	}, nil
}

// Input returns the file for Spec.Output. Finish closes it.
func (c *Copier) Input() *os.File { return c.input }

// is reports whether pid is the copier's process. It accepts nil.
func (c *Copier) is(pid int) bool { return c != nil && c.pid.Load() == int64(pid) }

// start starts a process, and returns the connection on which it reports.
func (c *Copier) start() (reports *os.File, err error) {
	pid, socket, err := startHelper(copierName, &syscall.SysProcAttr{Setsid: true}, c.pump.files()...)
	if err != nil {
		return nil, err
	}
	_ = unix.SetNonblock(socket, true) // then waiting for it needs no thread
	reports = os.NewFile(uintptr(socket), copierName)
	_ = reports.SetReadDeadline(time.Now().Add(copierStartLimit))
	if _, err := readReport(reports); err != nil {
		reports.Close() // the process ends if it ever gets that far
		return nil, fmt.Errorf("%s did not start: %w", copierName, err)
	}
	_ = reports.SetReadDeadline(time.Time{})
	c.pid.Store(int64(pid))
	return reports, nil
}

// supervise returns when the run has ended and its output is in the log. The error is the first reason why some is missing.
func (c *Copier) supervise(reports *os.File) error {
	var refused, killed error
	c.pump.refused = func(errno syscall.Errno) { refused = cmp.Or(refused, error(errno)) }
	for reports != nil {
		errno, err := readReport(reports)
		switch {
		case err != nil:
			reports.Close()
			c.pid.Store(0)
			killed = errors.New(copierName + " was killed")
			reports = c.replace()
		case errno != 0:
			c.pump.refused(errno)
		default:
			reports.Close()
			reports = nil
		}
	}
	return cmp.Or(refused, killed)
}

// replace starts another process, and copies in its place until that works. The job would otherwise hang on a full pipe, for
// example if it has used up the limit on processes. replace returns nil if the run ends first.
func (c *Copier) replace() (reports *os.File) {
	for pause := firstGuardPause; ; pause = min(2*pause, lastGuardPause) {
		ended := false
		for end := time.Now().Add(pause); !ended && time.Now().Before(end); {
			ended = c.pump.step()
		}
		if reports, err := c.start(); err == nil || ended {
			return reports
		}
	}
}

// Finish returns when all that the command has written is in the log. An error means that some of it may be missing, and is a
// syscall.Errno if the log has refused it. Call it after Command.Wait.
func (c *Copier) Finish() error {
	defer c.close()
	_ = unix.Shutdown(c.runEnd, unix.SHUT_WR)
	err := <-c.result
	c.input.Close()
	switch pid := int(c.pid.Load()); {
	case pid == 0:
	case c.hasWriters():
		followDaemon(pid, identify(c.pump.from))
	default:
		_, _ = unix.Wait4(pid, nil, 0, nil) // a container without an init process would collect a zombie for each run
	}
	return err
}

func (c *Copier) hasWriters() bool {
	fds := []unix.PollFd{{Fd: int32(c.pump.from)}} // poll(2) always reports POLLHUP
	return !poll(fds, 0)
}

func (c *Copier) close() {
	for _, fd := range []int{c.pump.from, c.pump.runEnd, c.runEnd} {
		unix.Close(fd)
	}
}
