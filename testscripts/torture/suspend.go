package torture

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// suspend stops processes for a while. They also continue if the harness dies in the meantime:
// a guard has its own session, so after Ctrl-C it would otherwise stay stopped forever.
func suspend(d time.Duration, pids ...int) {
	markSuspended(pids, true)
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGSTOP)
	}
	time.Sleep(d)
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGCONT)
	}
	markSuspended(pids, false)
}

var (
	suspendedMu sync.Mutex
	suspended   = map[int]bool{}
)

// markSuspended updates the set of stopped processes, and sends all of it to the resumer.
func markSuspended(pids []int, stopped bool) {
	suspendedMu.Lock()
	defer suspendedMu.Unlock()
	for _, pid := range pids {
		if stopped {
			suspended[pid] = true
		} else {
			delete(suspended, pid)
		}
	}
	var line strings.Builder
	for pid := range suspended {
		fmt.Fprint(&line, " ", pid)
	}
	fmt.Fprintln(resumer(), line.String())
}

// resumer starts a helper shell and returns its input. Each line lists the processes that are currently stopped.
// When the harness exits, that input closes, and the shell sends SIGCONT to the processes on the last line.
var resumer = sync.OnceValue(func() io.Writer {
	cmd := exec.Command(shell, "-c", `while read -r line; do pids=$line; done; [ -z "$pids" ] || kill -CONT $pids`)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // out of Ctrl-C's reach
	input, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return io.Discard // the torture itself doesn't need it
	}
	return input
})
