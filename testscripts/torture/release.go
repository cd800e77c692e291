package torture

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dlock/dlock/internal/proc"
)

// releaseName is the command line of the dlock that a guard starts to free the lock of a killed one.
const releaseName = "lock-release"

// onRelease kills a dlock whose command runs, and does something to the process that then releases its lock. If that
// process is suspended beyond the lease, its late release must not harm the next holder.
func onRelease(do func(int, *rand.Rand)) func(*run, *rand.Rand) bool {
	return func(r *run, random *rand.Rand) bool {
		var stderr string
		killed := r.strikeFirst(func(p *process) bool {
			if !p.hasChild(r.section) || !p.hasChild("lock-guard") {
				return false
			}
			stderr = stderrOf(p.Process.Pid)
			return stderr != "" && p.Process.Signal(syscall.SIGKILL) == nil
		})
		if !killed {
			return false
		}
		pid := awaitRelease(stderr)
		if pid == 0 {
			return false
		}
		time.Sleep(between(random, 0, 10*time.Millisecond)) // before, during or after its request
		if stderrOf(pid) != stderr {
			return false
		}
		do(pid, random)
		return true
	}
}

// awaitRelease returns the PID of the releasing process that has inherited this standard error, or 0 after a second. That
// process is an orphan, so only the pipe shows that it belongs to this run.
func awaitRelease(stderr string) int {
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		orphans := proc.Orphans(proc.Ancestors(os.Getpid())...)
		i := slices.IndexFunc(orphans, func(pid int) bool {
			return strings.HasPrefix(proc.Command(pid), releaseName) && stderrOf(pid) == stderr
		})
		if i >= 0 {
			return orphans[i]
		}
	}
	return 0
}

// stderrOf names the pipe on the standard error of a process. It is empty if the process has ended.
func stderrOf(pid int) string {
	name, _ := os.Readlink("/proc/" + strconv.Itoa(pid) + "/fd/2")
	return name
}
