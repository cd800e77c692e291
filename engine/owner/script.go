package owner

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/proc"
)

// Enclosing finds the holder whose lock covers the process pid: that process itself, one of its ancestors, or a script
// of dlock acquire --pid that started one of them. Such a script may have ended.
func Enclosing(holders []backend.Holder, pid int) (backend.Holder, bool) {
	pids := append([]int{pid}, proc.Ancestors(pid)...)
	if h, found := holderAmong(holders, pids); found {
		return h, true
	}
	for _, h := range holders {
		tag := proc.Process{PID: h.Owner.PID, Start: h.Owner.Start}.Tag()
		if h.Owner.Watched && isHere(h.Owner) && tag != 0 && slices.ContainsFunc(pids, func(pid int) bool { return proc.ReadTag(pid) == tag }) {
			return h, true
		}
	}
	return backend.Holder{}, false
}

// Subshells returns the subshells of a script among the ancestors of this process. In a subshell, $$ still names the
// script, which may end much earlier.
func Subshells(script proc.Process) (list []proc.Process) {
	ancestors := proc.Ancestors(os.Getpid())
	descends := slices.Contains(ancestors, script.PID)
	for _, pid := range ancestors {
		p, err := proc.Get(pid)
		if err != nil || pid == script.PID || p.Start < script.Start {
			break
		}
		// After "( (work) & )", the subshell has another parent.
		if p.Forked() && p.Session == script.Session && (descends || !script.Forked() && proc.Command(pid) == proc.Command(script.PID)) {
			list = append(list, p)
		}
	}
	return list
}

// InCapture reports whether p is the subshell of a $(…) around this process, and whether that also captures our standard
// output. Such a subshell often ends together with this process. One that reads our output through another pipe does not.
func InCapture(p proc.Process) (inside, withOutput bool) {
	const pipelineStart = 100 * time.Millisecond // until it has started the next command, a shell has that pipe too
	if !p.Forked() || !slices.Contains(proc.Ancestors(os.Getpid()), p.PID) {
		return false, false
	}
	if _, captured := p.Captured(); !captured {
		return false, false
	}
	time.Sleep(pipelineStart)
	pipe, captured := p.Captured()
	ours, err := os.Stdout.Stat()
	if err != nil || ours.Mode()&os.ModeNamedPipe == 0 {
		return captured, false
	}
	withOutput = captured && os.SameFile(pipe, ours)
	return withOutput, withOutput
}

// SameJob reports whether pid is an ancestor of this process that runs under the same dlock.
func SameJob(pid int) bool {
	return slices.Contains(proc.Ancestors(os.Getpid()), pid) && proc.ReadTag(pid) == proc.ReadTag(os.Getpid())
}

// LeftSession reports whether a dlock run would take the script for a daemon, and so release its lock without waiting for it.
// That does not matter if another dlock run stands between them, or su, which waits for its command.
func LeftSession(script proc.Process, run backend.Owner) bool {
	outer, err := proc.Get(run.PID)
	if err != nil || run.Kind != backend.Run || run.Watched || !isHere(run) || script.Session == outer.Session {
		return false
	}
	leader, _ := proc.Get(script.Session)
	waiter, _, _ := strings.Cut(proc.Command(leader.PPID), " ")
	return proc.ReadTag(script.PID) == outer.Tag() && !slices.Contains([]string{"su", "runuser", "sudo"}, filepath.Base(waiter))
}
