package torture

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/internal/text"
)

// shell is the program of a contender that is a script.
const shell = "/bin/sh"

// selfLocking returns the command line of a script that locks itself with a dlock acquire, and then runs its arguments as
// a step.
func selfLocking(acquire []string) []string {
	var line string
	for _, word := range acquire {
		line += text.ShellQuote(word) + " "
	}
	return []string{shell, "-c", `grant=$(` + line + `--json --pid $$ ` + lockName + `) || exit
token=${grant#*'"token":"'} fence=${grant#*'"fence":'}
DLOCK_TOKEN=${token%%'"'*} DLOCK_FENCE=${fence%%,*} "$@"
exit`, shell}
}

func (p *process) isScript() bool { return p.Path == shell }

// hasChild reports whether the command line of one of its children begins with prefix.
func (p *process) hasChild(prefix string) bool {
	return slices.ContainsFunc(children(p.Process.Pid), func(pid int) bool { return strings.HasPrefix(proc.Command(pid), prefix) })
}

// strikeFirst offers the lock programs to strike for two seconds, until it reports a hit.
func (r *run) strikeFirst(strike func(*process) bool) bool {
	for tries := 0; tries < 100 && !r.stopped(); tries++ {
		for _, p := range r.alive() {
			if p.struck.TryLock() {
				hit := strike(p)
				p.struck.Unlock()
				if hit {
					return true
				}
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	return false
}

// killScript kills a script whose step is running.
func killScript(r *run, _ *rand.Rand) bool {
	return r.strikeFirst(func(p *process) bool { return p.isScript() && p.hasChild(r.section) && p.Process.Kill() == nil })
}

// killKeeper kills the dlock that keeps the lock of such a script.
func killKeeper(r *run, _ *rand.Rand) bool {
	return r.strikeFirst(func(p *process) bool {
		if !p.isScript() || !p.hasChild(r.section) {
			return false
		}
		for _, pid := range proc.Orphans(proc.Ancestors(p.Process.Pid)...) {
			line := proc.Command(pid)
			if strings.HasPrefix(line, "dlock-keeper ") && strings.HasSuffix(line, fmt.Sprint(" --pid ", p.Process.Pid, " ", lockName)) {
				return syscall.Kill(pid, syscall.SIGKILL) == nil
			}
		}
		return false
	})
}

// killAdopter kills a dlock that waits only for an orphan without an environment.
func killAdopter(r *run, random *rand.Rand) bool {
	return r.strikeFirst(func(p *process) bool {
		if p.flavour != "cleared" || !p.hasChild(r.section+" linger") || !p.hasChild("lock-guard") {
			return false
		}
		signal(syscall.SIGKILL)(p.Process.Pid, random)
		return true
	})
}
