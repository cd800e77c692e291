package runner

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/debuglog/signallog"
)

// The signals that a run reacts to or passes on. fatal signals would end this process,
// harmless ones would not. Not included are the signals that the Go runtime uses, SIGCHLD, and
// SIGTSTP, which must stop this process.
var (
	fatal    = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGALRM}
	harmless = []os.Signal{unix.SIGWINCH, unix.SIGCONT}
)

// endingSignals ask a process to end. People and supervisors often send them to several
// processes at once.
var endingSignals = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM}

// sameRequest is the time within which a repeated ending signal counts as one request.
// timeout(1), for example, signals its child and then the child's whole process group.
const sameRequest = time.Second

// Signals is a subscription to the signals that a run reacts to or passes on. SIGHUP and
// SIGINT stay ignored, for the command too, if they were when this process started.
type Signals struct {
	C     <-chan os.Signal
	ready chan struct{}
}

// Subscribe begins a subscription. That takes about as long as to get a free lock. Await
// waits for it.
func Subscribe() *Signals {
	received, c := make(chan os.Signal, 64), make(chan os.Signal, 64)
	s := &Signals{c, make(chan struct{})}
	go func() {
		subscribe(received, fatal...)
		subscribe(make(chan os.Signal, 1), unix.SIGPIPE) // the command would inherit an ignored signal
		close(s.ready)
		subscribe(received, harmless...)
		dropRepeated(received, c)
	}()
	return s
}

// dropRepeated passes signals on, but an ending signal only once for each request.
func dropRepeated(received <-chan os.Signal, c chan<- os.Signal) {
	last := map[os.Signal]boottime.Instant{}
	for sig := range received {
		signallog.Event("signal received", sig.(syscall.Signal))
		now := boottime.Now()
		if at := last[sig]; !at.IsZero() && now.Sub(at) < sameRequest {
			continue
		}
		if slices.Contains(endingSignals, sig) {
			last[sig] = now
		}
		c <- sig
	}
}

func subscribe(c chan<- os.Signal, signals ...os.Signal) {
	for _, sig := range signals {
		if !signal.Ignored(sig) {
			signal.Notify(c, sig)
		}
	}
}

// Await returns once no signal but SIGKILL ends this process, and a write to a pipe that
// nobody reads is an error.
func (s *Signals) Await() { <-s.ready }

// Die ends this process by sig, so that the parent process sees that signal. Process 1 exits with 128 + sig.
func Die(sig syscall.Signal) {
	if os.Getpid() == 1 { // the kernel ignores such a signal
		os.Exit(128 + int(sig))
	}
	// Nobody needs a core file of dlock.
	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})
	signal.Reset(sig)
	defaultAction(sig)
	_ = unix.Kill(os.Getpid(), sig)
	time.Sleep(time.Second) // another thread may take the signal
	os.Exit(128 + int(sig))
}

// InForeground reports whether this process is in the foreground of its controlling terminal,
// and receives the terminal's signals. Standard input may be something else.
func InForeground() bool {
	pgrp, err := foregroundGroup()
	return err == nil && pgrp == unix.Getpgrp()
}

// foregroundGroup returns the foreground process group of the controlling terminal. An error
// means that the terminal is missing or gone.
func foregroundGroup() (int, error) {
	fd, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	return unix.IoctlGetInt(fd, unix.TIOCGPGRP)
}
