package daemon

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// StartChild starts cmd so that the kernel kills it when this process dies. What counts as
// its death is that of the thread that has forked; so all are started on one
// thread, which lasts as long as the process.
//
// cmd gets a new process group. When the shell of "make torture &" exits, the group of the tests becomes orphaned, and the
// kernel would send SIGHUP to a server that is suspended at that moment.
func StartChild(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	answer := make(chan error)
	starter() <- func() { answer <- cmd.Start() }
	return <-answer
}

var starter = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for do := range work {
			do()
		}
	}()
	return work
})

// awaitStop returns once all threads of a child have stopped, or it has ended. On a busy machine, they can go on answering
// requests for some milliseconds after SIGSTOP.
func awaitStop(pid int) {
	for unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
}
