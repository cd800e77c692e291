package runner

import (
	"encoding/binary"
	"io"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// copierThreads exist before the command can use up the limit on processes, see guardThreads. One is for the system call in
// which the copier waits.
const copierThreads = 2

// copierMain does the work of a copier process.
func copierMain() {
	signal.Ignore() // a supervisor that signals every process must not cost the command's last words
	showName(copierName)
	createThreads(copierThreads)
	if sendReport(0) != nil {
		return // the run has given up on this process
	}
	p := pump{log: 1, from: 2, input: 3, runEnd: 4}
	reported := false
	p.refused = func(errno syscall.Errno) {
		if !reported {
			reported = true
			_ = sendReport(errno)
		}
	}
	for !p.step() {
	}
	unix.Close(p.input)
	_ = sendReport(0) // the run may have died
	for p.copy() != 0 {
		readable(p.from, -1)
	}
}

// sendReport tells the run about the first error of the log. A copier also sends 0 when it is ready, and again when it has
// copied the output of a run that has ended.
func sendReport(errno syscall.Errno) error {
	_, err := unix.Write(parentFD, binary.NativeEndian.AppendUint16(nil, uint16(errno)))
	return err
}

func readReport(from io.Reader) (syscall.Errno, error) {
	report := make([]byte, 2)
	_, err := io.ReadFull(from, report)
	return syscall.Errno(binary.NativeEndian.Uint16(report)), err
}

// unblockEvery is how often a silent pump clears O_NONBLOCK. Node.js and ssh set it for all writers of a pipe, whose writes
// would then fail whenever it is full.
const unblockEvery = 100 * time.Millisecond

// pump moves a job's output from its pipe to its log. It drops what the log refuses, so that a full disk stops no job.
type pump struct {
	log    int
	from   int // the pipe, which doesn't block
	input  int // the command's end of it, only for clearing O_NONBLOCK
	runEnd int // reaches its end when the run ends or dies

	refused func(syscall.Errno)
	buffer  []byte
}

// files returns the descriptors in the order in which copierMain expects them.
func (p *pump) files() []int { return []int{p.log, p.from, p.input, p.runEnd} }

// step waits briefly for output, and copies it. It returns true once the run has ended, and all its output is copied.
func (p *pump) step() (ended bool) {
	fds := []unix.PollFd{{Fd: int32(p.from), Events: unix.POLLIN}, {Fd: int32(p.runEnd), Events: unix.POLLIN}}
	poll(fds, unblockEvery)
	_ = unix.SetNonblock(p.input, false)
	if fds[1].Revents == 0 {
		p.copy()
		return false
	}
	waiting, _ := unix.IoctlGetUint32(p.from, unix.TIOCINQ) // only that much, since a daemon may never stop writing
	for left := int(waiting); left > 0; {
		n := p.copy()
		if n <= 0 {
			break
		}
		left -= n
	}
	return true
}

// copy returns the number of bytes that it has taken from the pipe. That is -1 if it is empty, and 0 after its last writer.
func (p *pump) copy() int {
	if p.buffer == nil {
		p.buffer = make([]byte, pipeSize) // a read then ends where a write has ended, so jobs that share a log tear no lines
	}
	n, _ := unix.Read(p.from, p.buffer)
	for rest := p.buffer[:max(n, 0)]; len(rest) > 0; {
		written, err := unix.Write(p.log, rest)
		if errno, failed := err.(syscall.Errno); failed && errno != unix.EINTR {
			p.refused(errno)
			break
		}
		rest = rest[max(written, 0):]
	}
	return n
}
