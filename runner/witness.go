package runner

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
)

// witness is a helper in the process group that we share with the command in a terminal. It reports the SIGTERM or SIGHUP
// that it gets, which tells a signal for that group from one for this process alone. The kernel doesn't, and the guard must
// stay outside the group to survive its SIGKILL. The zero value has received nothing.
type witness struct {
	pid      int // 0 without a process
	socket   int
	receipts receipts
}

// startWitness must be called after the command has started, or a receipt wouldn't prove that the command has the signal too.
func startWitness() (w witness) {
	withoutSuspension(func() {
		w.pid, w.socket, _ = startHelper(witnessName, nil) // without it, the command may get a signal twice, but never misses one
	})
	return w
}

// alsoReceived reports whether a signal was sent to our whole process group.
func (w *witness) alsoReceived(own receipt) bool { return w.receipts.await(own, w.read) }

func (w *witness) read(timeout time.Duration) (data []byte, alive bool) {
	if w.pid == 0 {
		return nil, false
	}
	if data, alive = readHelper(w.socket, timeout); !alive {
		w.end()
	}
	return data, alive
}

// reaped notes that the child pid has ended. A witness that is still starting dies of a signal, which is as good as a receipt.
func (w *witness) reaped(pid int, status unix.WaitStatus) {
	if pid != w.pid {
		return
	}
	w.pid = 0
	unix.Close(w.socket)
	if status.Signaled() {
		w.receipts = append(w.receipts, receipt{status.Signal(), boottime.Now()})
	}
}

func (w *witness) end() {
	if w.pid != 0 {
		w.reaped(w.pid, killChild(w.pid))
	}
}

// witnessMain does the work of a witness process, until its parent ends. Ctrl-Z suspends both, so a receipt is still fresh
// when the parent resumes.
func witnessMain() {
	received := make(chan os.Signal, 8)
	signal.Notify(received, unix.SIGTERM, unix.SIGHUP)
	signal.Ignore(unix.SIGINT, unix.SIGQUIT)
	allowSuspension()
	showName(witnessName)
	go func() {
		for sig := range received {
			tellParent(sig.(syscall.Signal))
		}
	}()
	for !readable(parentFD, -1) {
	}
}
