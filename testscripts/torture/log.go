package torture

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"syscall"

	"github.com/dlock/dlock/internal/proc"
)

const copierName = "lock-log"

// killCopier kills the process that copies the output of a running section to its log.
func killCopier(r *run, _ *rand.Rand) bool {
	return r.strikeFirst(func(p *process) bool {
		all := children(p.Process.Pid)
		i := slices.IndexFunc(all, func(pid int) bool { return proc.Command(pid) == copierName })
		return i >= 0 && syscall.Kill(all[i], syscall.SIGKILL) == nil
	})
}

var (
	successLine = regexp.MustCompile(`(?m)^=== dlock .*: exit code 0 after [^;\n]*$`)
	wholeLog    = regexp.MustCompile(`\A=== dlock .*: started\nentered\nleft\n=== dlock .*\n\z`)
)

// wrongLog tells what is wrong with the log of a run, if that calls the run a success without any reservation.
func wrongLog(log string) string {
	if successLine.MatchString(log) && !wholeLog.MatchString(log) {
		return "its log has lost output"
	}
	return ""
}
