package runner

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// guardName is the whole command line of a guard process. It does not contain "dlock", so
// that "pkill -9 -f dlock" leaves the guard alive to kill the commands.
const guardName = "lock-guard"

// The pause between two starts of a guard process. It doubles while the processes end soon
// after their start, so that dlock does not keep a machine busy where none can run.
const (
	firstGuardPause = 10 * time.Millisecond
	lastGuardPause  = time.Second
)

// Guard starts the guard process, gives it its orders, and replaces it when it ends. The
// guard process kills the command if this process dies or is stopped.
type Guard struct {
	earlierChildren map[int]bool // children that this process had before
	inherited       inherited
	stayInSession   bool     // the guard process gets a group of its own, but no session
	message         string   // from SetMessage
	verbose         bool     // from SetMessage
	cleanupInput    *os.File // from SetCleanup, or nil
	prepared        chan struct{}
	prepareErr      error // valid once prepared is closed
	receipts        receipts

	mu        sync.Mutex
	orders    orders
	keepOpen  []*os.File
	pid       int             // 0 without a guard process
	socket    int             // our end of the connection to it
	ending    unix.WaitStatus // of the previous guard process
	started   boottime.Instant
	pause     time.Duration // from started to the next start, at least
	dismissed bool          // the orders stay empty
}

// StartGuard begins to create everything that is needed to stop a command: the guard
// process, and threads of this process. Call it before the lock is taken, so that a limit
// on processes is noticed while that does no harm, and pass the Guard to Start. Until then,
// the guard process passes SIGHUP, SIGINT, SIGQUIT and SIGTERM on to this process.
func StartGuard() *Guard {
	g := &Guard{
		earlierChildren: ownChildren(),
		inherited:       inheritedFiles(),
		stayInSession:   InForeground(),
		prepared:        make(chan struct{}),
	}
	go func() {
		defer close(g.prepared)
		runtime.GOMAXPROCS(min(processors, runtime.GOMAXPROCS(0)))
		if err := g.start(); err != nil {
			g.prepareErr = guardError(err)
			return
		}
		createThreads(reservedThreads)
	}()
	return g
}

// guardError is the error of a command that does not start for want of a guard process.
func guardError(err error) error {
	return &StartError{"the guard process", codeCannotExecute, fmt.Errorf("cannot be started: %w", describeErrno(err))}
}

// Await returns when the threads exist and the guard process was started. The error is a
// *StartError.
func (g *Guard) Await() error {
	<-g.prepared
	return g.prepareErr
}

// MessageTime stands for the time in the line of SetMessage. The guard process writes it as in RFC 3339.
const MessageTime = "\x00"

// SetMessage sets a line that the guard process writes to standard error if it kills the command after the death of this
// process. Without verbose, it omits the line if it kills only the process that Start has started. Call it before Start,
// from the same goroutine.
func (g *Guard) SetMessage(line string, verbose bool) { g.message, g.verbose = line, verbose }

// Close ends the guard process, unless processes of the command are left. Call it after the release of the lock: the end
// of a process would delay the next holder by half a millisecond.
func (g *Guard) Close() {
	<-g.prepared
	if g.orders.parent == 0 {
		g.end()
	}
	if g.cleanupInput != nil {
		g.cleanupInput.Close()
	}
}

// parentVariable gives a guard process the PID of its dlock. The guard may be adopted before it can ask the kernel.
const parentVariable = "LOCK_GUARD_PARENT"

// guardEnv returns the environment of a guard process. It must not contain the mark of any run.
// The process does one thing after another; with one processor the Go runtime starts sooner.
func guardEnv(parent int) []string {
	return []string{"GOMAXPROCS=1", parentVariable + "=" + strconv.Itoa(parent)}
}

// start starts a guard process. It inherits only its end of the connection.
func (g *Guard) start() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := boottime.Now()
	g.pause = min(2*g.pause, lastGuardPause)
	if now.Sub(g.started) > 2*lastGuardPause {
		g.pause = firstGuardPause
	}
	g.started = now
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer unix.Close(theirs)
	g.socket = ours
	path, err := ownExecutable()
	if err == nil {
		err = unix.SetNonblock(ours, true) // for write; macOS ignores MSG_DONTWAIT when the buffer is full
	}
	if err == nil && g.orders.parent != 0 {
		err = g.send() // the guard process will read it when it is ready
	}
	if err == nil {
		fd := uintptr(theirs)
		attr := &syscall.ProcAttr{
			Dir: "/", Env: guardEnv(os.Getpid()), Files: []uintptr{fd, fd, fd},
			Sys: &syscall.SysProcAttr{Setsid: !g.stayInSession, Setpgid: g.stayInSession},
		}
		g.pid, err = syscall.ForkExec(path, []string{guardName}, attr)
	}
	if err != nil {
		unix.Close(ours)
		g.pid = 0
	}
	return err
}

// restart replaces the guard process before a command was started. The error is a *CancelledError if the process was
// sent an ending signal before it could pass that on.
func (g *Guard) restart() error {
	if status := g.end(); status.Signaled() && isEnding(status.Signal()) {
		return &CancelledError{status.Signal()}
	}
	if err := g.start(); err != nil {
		return guardError(err)
	}
	return nil
}

// socketPair returns two connected sockets, which no child inherits.
func socketPair() (a, b int, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return 0, 0, err
	}
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	return fds[0], fds[1], nil
}

// awaitReady returns when the guard process has everything that it needs to kill a command,
// or at the deadline. Like all methods below that read from the guard process, it belongs to
// the goroutine that starts and reaps it.
func (g *Guard) awaitReady(deadline boottime.Instant) error {
	var output []byte
	for !reached(boottime.Now(), deadline) {
		wait := time.Second
		if !deadline.IsZero() {
			wait = min(wait, deadline.Sub(boottime.Now()))
		}
		data, alive := g.read(wait)
		output = append(output, data...)
		if len(parseReceipts(output)) > 0 {
			return nil
		}
		if !alive {
			reason, _, _ := strings.Cut(string(output), "\n") // a crash of the Go runtime
			return guardError(errors.New(cmp.Or(reason, "somebody killed it")))
		}
	}
	return ErrLate
}

// read returns what the guard process has written, or nothing after the time-out. It also
// reports whether the process can write more.
func (g *Guard) read(timeout time.Duration) (data []byte, alive bool) {
	if g.pid == 0 {
		return nil, false
	}
	return readHelper(g.socket, timeout)
}

// command tells the guard process what it guards.
func (g *Guard) command(o orders, keepOpen []*os.File) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	o.message, o.verbose = g.message, g.verbose
	o.cleanup = o.cleanup && g.cleanupInput != nil
	g.orders, g.keepOpen = o, keepOpen
	if err := g.send(); err != nil {
		return guardError(err)
	}
	return nil
}

// tell changes the orders and passes them on.
func (g *Guard) tell(change func(*orders)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.dismissed {
		return
	}
	change(&g.orders)
	if g.pid == 0 {
		return // the next guard process will read them when it starts
	}
	if errors.Is(g.write(g.orders.line(), nil), unix.EAGAIN) {
		_ = unix.Kill(g.pid, unix.SIGKILL) // it does not read; reaped, it is replaced
	}
}

// tellKnown passes on orders.known if it has changed.
func (g *Guard) tellKnown(list []proc.Process) {
	slices.SortFunc(list, func(a, b proc.Process) int { return cmp.Compare(a.PID, b.PID) })
	if known := listOf(list); known != g.orders.known { // only the caller's goroutine changes this field
		g.tell(func(o *orders) { o.known = known })
	}
}

// maxFilesPerMessage is the number of files in one message. Linux allows 253 (SCM_MAX_FD in unix(7)).
const maxFilesPerMessage = 250

// send passes on the orders, and files in this order: our standard error if the command shares it, the files to keep
// open, and the input of the cleanup process.
func (g *Guard) send() error {
	var fds []int
	if !g.orders.tree {
		fds = append(fds, unix.Stderr)
	}
	for _, f := range g.keepOpen {
		fds = append(fds, int(f.Fd()))
	}
	if g.orders.cleanup {
		fds = append(fds, int(g.cleanupInput.Fd()))
	}
	for ; len(fds) > maxFilesPerMessage; fds = fds[maxFilesPerMessage:] {
		if err := g.write([]byte("\n"), fds[:maxFilesPerMessage]); err != nil {
			return err
		}
	}
	return g.write(g.orders.line(), fds)
}

// write sends a line, and perhaps files, without waiting: the buffer of the socket is
// full only if nobody reads it.
func (g *Guard) write(line []byte, fds []int) error {
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	n, err := unix.SendmsgN(g.socket, line, rights, nil, 0)
	if err == nil && n < len(line) {
		return unix.EAGAIN
	}
	return err
}

// replaceAt returns when a missing guard process may be replaced; zero if none is missing.
func (g *Guard) replaceAt() boottime.Instant {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.pid != 0 {
		return 0
	}
	return g.started.Add(g.pause)
}

// is reports whether pid is the guard process.
func (g *Guard) is(pid int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return pid == g.pid
}

// reaped notes that the child pid has ended.
func (g *Guard) reaped(pid int, status unix.WaitStatus) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if pid == g.pid {
		g.pid = 0
		g.ending = status
		unix.Close(g.socket)
	}
}

// reapEnded collects the guard process if it has ended.
func (g *Guard) reapEnded() {
	if g.pid == 0 {
		return
	}
	var status unix.WaitStatus
	if pid, _ := unix.Wait4(g.pid, &status, unix.WNOHANG, nil); pid > 0 {
		g.reaped(pid, status)
	}
}

// dismiss tells the guard process that nothing of the command is left. The process kills nothing afterwards, but
// still starts the cleanup process if this one dies before Close.
func (g *Guard) dismiss() {
	g.tell(func(o *orders) {
		if g.pid != 0 && reached(boottime.Now(), o.kill) {
			_ = unix.Kill(g.pid, unix.SIGKILL) // it is busy killing, and would read the new orders too late
		}
		*o = orders{tree: o.tree, cleanup: o.cleanup}
		g.dismissed = true
	})
}

// end kills the guard process, and returns how it has ended.
func (g *Guard) end() (status unix.WaitStatus) {
	if g.pid != 0 {
		status = killChild(g.pid)
		g.reaped(g.pid, status)
	}
	return status
}

// processors is the number of goroutines of a run that may compute at the same time. A run
// computes little, and the Go runtime may want a thread for each processor.
const processors = 2

// reservedThreads is the number of threads that a run has before its command starts: for
// the processors, for the goroutine that stops the command, and for system calls that
// block, such as a write to a terminal. The rest is a reserve.
const reservedThreads = 5

// createThreads makes the Go runtime create n threads. The runtime keeps them for later. It
// ends the program if it needs a thread that the kernel refuses, so they must exist, and be
// free, before a command can use up the limit on processes.
func createThreads(n int) {
	var created, free sync.WaitGroup
	created.Add(n)
	release := make(chan struct{})
	for range n {
		free.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			created.Done()
			<-release
		})
	}
	created.Wait()
	close(release)
	free.Wait()
}
