package runner

import (
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// parentFD is the connection to the parent, in the guard process.
const parentFD = 0

// guardThreads is the number of threads that a guard process creates before it is ready. Later, the command may have used
// up the limit on processes, and a Go program crashes if it cannot create a thread. With 2 threads, one of 60 guard
// processes crashed on a busy machine.
const guardThreads = 6

// protectDelay spares short commands the work of protect.
const protectDelay = 100 * time.Millisecond

// guardMain does the work of the guard process if this process was started as one. It then
// returns true.
func guardMain() (isGuard bool) {
	if len(os.Args) != 1 || os.Args[0] != guardName {
		return false
	}
	var st unix.Stat_t
	if err := unix.Fstat(parentFD, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return false
	}
	// The main goroutine of a program is bound to its first thread during init.
	done := make(chan struct{})
	go func() {
		defer close(done)
		signal.Ignore() // only the parent ends this process
		received := make(chan os.Signal, 8)
		signal.Notify(received, endingSignals...)
		go reportSignals(received)
		createThreads(guardThreads)
		// ps would show "exe". The first file also makes the Go runtime open the descriptors that it needs for files.
		_ = os.WriteFile("/proc/self/comm", []byte(guardName), 0)
		tellParent(0)
		// The first time takes a millisecond, which a command need not wait for.
		_, _ = parseOrders(string(orders{}.line()))
		new(guardProcess).run()
	}()
	<-done
	return true
}

// protect lets this process kill in time on an overloaded machine, too. It runs once the command has started. While dlock
// waits, the guard process keeps its memory, so that it is quick when the lock arrives.
func protect() {
	runFirst()
	avoidOOMKiller()
}

// reportSignals tells the parent which signals the guard process was sent.
func reportSignals(received <-chan os.Signal) {
	for sig := range received {
		tellParent(sig.(syscall.Signal))
	}
}

func tellParent(sig syscall.Signal) {
	_ = unix.Sendto(parentFD, receipt{sig, boottime.Now()}.line(), unix.MSG_DONTWAIT, nil)
}

// guardProcess is the state of the guard process.
type guardProcess struct {
	orders  orders
	group   group
	tree    processTree    // with orders.tree, and after the end of the parent
	orphan  bool           // the parent has ended
	loading []proc.Process // were just loading their programs at the last look, and showed no mark
	looks   int            // while there were some
	stopped bool           // the group was sent SIGSTOP
	input   string         // the beginning of a message
}

// resumeLimit bounds how late the guard notices that the machine has resumed: the time-outs of
// poll(2) do not include suspend.
const resumeLimit = time.Second

// run returns when the parent has ended and nothing of the command is left. A living parent
// kills the guard process when the command has ended.
func (w *guardProcess) run() {
	for {
		for patience := w.patience(); w.read(patience); {
			patience = 0 // only the last message counts
		}
		switch {
		case w.orphan && w.orders.parent == 0:
			return // no command was started, or it has ended
		case w.orphan:
			w.awaitParentEnd()
			w.killAll()
			return
		case reached(boottime.Now(), w.orders.kill):
			w.killLate()
		}
	}
}

// patience returns how long the guard may wait for a message.
func (w *guardProcess) patience() time.Duration {
	if w.orders.kill.IsZero() {
		return -1
	}
	left := w.orders.kill.Sub(boottime.Now())
	if left <= 0 {
		return 0
	}
	return min(left, resumeLimit)
}

// read waits for a message from the parent. It returns false without one, or if the
// parent has ended.
func (w *guardProcess) read(timeout time.Duration) bool {
	fds := []unix.PollFd{{Fd: parentFD, Events: unix.POLLIN}}
	poll(fds, timeout)
	if fds[0].Revents == 0 {
		return false
	}
	// The kernel adds the files that come with a message to those that are open here.
	buf, rights := make([]byte, 4096), make([]byte, 1024)
	n, _, _, _, err := unix.Recvmsg(parentFD, buf, rights, 0)
	switch {
	case err == unix.EINTR || err == unix.EAGAIN:
		return false
	case n <= 0:
		w.orphan = true
		return false
	}
	lines := strings.Split(w.input+string(buf[:n]), "\n")
	w.input = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		if o, err := parseOrders(line); err == nil {
			w.obey(o)
		}
	}
	return true
}

func (w *guardProcess) obey(o orders) {
	if w.orders.pid == 0 && o.pid != 0 {
		time.AfterFunc(protectDelay, protect)
	}
	w.orders = o
	if o.tree {
		if w.tree.members == nil {
			w.tree = newTree(proc.Process{PID: o.pid, Start: o.start}, o.parent)
		}
		w.tree.alive() // remembers the new processes, whose parents may end
	}
	if !o.group || o.pid == 0 || w.group.exists() {
		return
	}
	// If another process has this number already, the command's group is gone.
	g := openGroup(o.pid)
	if p, err := proc.Get(o.pid); err != nil || p.Start == o.start {
		w.group = g
	}
}

// awaitParentEnd waits until the parent has ended, which takes less than a millisecond after it has closed its files.
// If the command was stopped then, the kernel would send it SIGHUP, and its descendants could not be found.
func (w *guardProcess) awaitParentEnd() {
	for end := time.Now().Add(resumeLimit); os.Getppid() == w.orders.parent && time.Now().Before(end); {
		time.Sleep(100 * time.Microsecond)
	}
}

// search returns a list in which the guard looks for processes of the command.
type search func() ([]proc.Process, error)

// family is the quick search. While the parent lives, it finds orphans too, since the parent adopts them. Afterwards it
// finds only the command, its group and their descendants.
func (w *guardProcess) family() ([]proc.Process, error) {
	if w.orphan {
		return proc.Family(append(proc.InGroup(w.group.id), w.orders.pid)...)
	}
	return proc.Family(w.orders.parent, w.orders.pid)
}

// killAll kills until nothing but zombies is left. Only a list of all processes shows the orphans outside the command's
// group. That takes long on a large machine, so killAll first sends SIGSTOP to the command, its group and their
// descendants. It kills these at the deadline even if the list is not complete by then.
func (w *guardProcess) killAll() {
	if stopped := w.stopVictims(w.family); !w.orders.kill.IsZero() {
		time.AfterFunc(w.orders.kill.Sub(boottime.Now()), func() { signalAll(unix.SIGKILL, stopped...) })
	}
	for {
		switch {
		case !w.nothingLeft(proc.List):
		case w.group.exists() && w.group.hidden():
			time.Sleep(resumeLimit) // wait for processes that we may neither kill nor see
		default:
			w.tree.wakeAncestorsAtEnd()
			return
		}
	}
}

// killLate kills what is left when the parent has missed the deadline. It then waits for a
// message or for a process to end.
func (w *guardProcess) killLate() {
	if !w.nothingLeft(w.family) {
		return
	}
	if w.parentMayStart() {
		_ = unix.Kill(w.orders.parent, unix.SIGKILL)
	}
	awaitEnd(nil, parentFD, resumeLimit)
}

// parentMayStart reports whether the parent is stopped and has not started the command yet. It
// may have checked the deadline already, and would start the command when it continues.
func (w *guardProcess) parentMayStart() bool {
	parent, err := proc.Get(w.orders.parent)
	if err != nil || !parent.Stopped || w.orders.pid != 0 {
		return false
	}
	list, err := w.family()
	return err == nil && !slices.ContainsFunc(list, func(p proc.Process) bool {
		return p.PPID == w.orders.parent && p.PID != os.Getpid() && p.Start >= w.orders.since
	})
}

// nothingLeft kills what is left, and reports whether there was nothing. It checks twice, and again after processes have
// loaded their programs, since they show no environment before.
func (w *guardProcess) nothingLeft(find search) bool {
	if w.awaitVictims(w.kill(find)) {
		return false
	}
	time.Sleep(lookAgain)
	if w.awaitVictims(w.kill(find)) {
		return false
	}
	if len(w.loading) == 0 || w.looks == maxLooks {
		return true
	}
	w.looks++
	w.awaitPrograms()
	return false
}

// maxLooks is how often the guard waits for such processes. On a busy machine, strangers start programs all the time.
const maxLooks = 3

// awaitPrograms waits until processes have loaded their programs. That may take long from a network file system.
func (w *guardProcess) awaitPrograms() {
	limit := time.Minute
	if !w.orphan {
		limit = 100 * time.Millisecond // the parent may send a message
	}
	end := time.Now().Add(limit)
	for _, p := range w.loading {
		for time.Now().Before(end) {
			now, err := proc.Get(p.PID)
			if err != nil || now.Start != p.Start || !now.Executing {
				break
			}
			time.Sleep(lookAgain)
		}
	}
}

// mayStop reports whether SIGSTOP to the group stops nothing else, see watchedByOther.
func (w *guardProcess) mayStop() bool {
	if os.Geteuid() == 0 {
		return true
	}
	list, err := w.family()
	return err == nil && !slices.ContainsFunc(list, func(p proc.Process) bool { return p.PGID == w.group.id && watchedByOther(p) })
}

func (w *guardProcess) signalGroup(sig syscall.Signal) {
	if w.group.exists() {
		_ = w.group.signal(sig)
	}
}

// kill sends SIGKILL to the processes of the command that a search finds, and returns them.
func (w *guardProcess) kill(find search) []proc.Process {
	victims := w.stopVictims(find)
	signalAll(unix.SIGKILL, victims...)
	w.signalGroup(unix.SIGKILL)
	w.tree.killed = victims
	return victims
}

// awaitVictims waits for the end of processes, even if we may not kill them. It returns false if all had ended already.
func (w *guardProcess) awaitVictims(victims []proc.Process) bool {
	var handles []handle
	for _, p := range victims {
		if len(handles) == mostHandles {
			break
		}
		if h, ok := openHandle(p); ok {
			defer h.release()
			handles = append(handles, h)
		}
	}
	if len(handles) == 0 {
		return false
	}
	in := parentFD
	if w.orphan {
		in = -1 // a closed connection is always readable
	}
	end := time.Now().Add(resumeLimit)
	for _, h := range handles {
		awaitEnd([]handle{h}, in, max(0, time.Until(end)))
	}
	return true
}

// mostHandles leaves room below the limit on open files.
const mostHandles = 16

// stopVictims returns the processes to kill. It sends them SIGSTOP where their children could not be found otherwise.
func (w *guardProcess) stopVictims(find search) []proc.Process {
	w.stopped = w.group.exists() && w.mayStop()
	if w.stopped {
		w.signalGroup(unix.SIGSTOP) // before the slower search
	}
	if !w.orders.tree {
		return w.targets(find)
	}
	if w.orphan {
		w.tree.keeper = 0 // it has ended, and another process may get its number
	}
	members, _ := w.tree.freeze()
	return members
}

// known returns the command where processes cannot be listed.
func (w *guardProcess) known() []proc.Process {
	switch {
	case w.group.exists():
		if w.group.alive() {
			return []proc.Process{{PID: -w.group.id, PGID: w.group.id}}
		}
	case w.orders.pid != 0 && unix.Kill(w.orders.pid, 0) == nil:
		return []proc.Process{{PID: w.orders.pid}}
	}
	return nil
}

// A guard process is this program, started once more. It needs nothing but this package. It
// begins its work here because the packages that it does not need take as long to initialise
// as a command takes to start. This package does not import path/filepath, which Go would
// initialise after most of them.
func init() {
	if guardMain() {
		os.Exit(0)
	}
}
