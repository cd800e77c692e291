package runner

import (
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// subject is an existing process that Wait waits for: Spec.Process, or one that has joined it. If it is killed, Wait also
// waits for the steps that it leaves running.
type subject struct {
	handle
	script   proc.Process // Spec.Process
	tree     processTree
	isRun    bool // it is a dlock
	subshell bool

	// What the process was last seen with:
	children  map[int]uint64   // the start of each child, by PID
	lastStep  uint64           // the start of its youngest child so far
	heeded    []syscall.Signal // those of SIGHUP and SIGINT that it does not ignore
	readsNull bool
	sessions  innerSessions

	endedAt boottime.Instant
	outcome Result
	steps   []proc.Process // that it has left running
}

// newSubject gives a process the tag of Spec.Process, which is script. It returns false if the process has ended.
func newSubject(p, script proc.Process) (*subject, bool) {
	if now, err := proc.Get(p.PID); err == nil && now.Start == p.Start {
		p = now // with its session
	}
	h, alive := openHandle(p)
	if !alive {
		return nil, false
	}
	s := &subject{handle: h, script: script, subshell: p.Forked(), children: map[int]uint64{}, readsNull: p.ReadsNull(), sessions: innerSessions{}}
	s.tree = newTree(p, os.Getpid(), proc.Now())
	if s.isRun = isNested(p); !s.isRun && proc.ReadTag(p.PID) != p.Tag() { // otherwise its descendants get its own tag
		s.tree.tag = script.Tag()
		proc.SetTag(p.PID, s.tree.tag)
	}
	s.heeded = slices.DeleteFunc([]syscall.Signal{unix.SIGHUP, unix.SIGINT}, p.Ignores)
	s.tree.follow() // the descendants that exist already have no tag
	return s, true
}

func (s *subject) ended() bool { return !s.endedAt.IsZero() }

// done reports whether nothing of the subject is left to wait for.
func (s *subject) done() bool { return s.ended() && len(s.steps) == 0 }

// update looks at the process, or after its end at its steps.
func (s *subject) update() {
	const settled = time.Second // until then, a new background job may still look like a step
	switch now := boottime.Now(); {
	case !s.ended():
		childrenOf := proc.ChildLookup()
		children := childrenOf(s.PID)
		sessions := innerSessions{}
		sessions.note(s.PID, childrenOf)
		if lives(s.Process) {
			s.noteChildren(children)
			s.sessions = sessions
			return
		}
		s.endedAt, s.outcome = now, exitResult(s.handle)
		if !s.outcome.CodeUnknown && !wasKilled(s.outcome) {
			return
		}
	case s.done(), now.Sub(s.endedAt) > settled && slices.ContainsFunc(s.steps, unchanged):
		return
	}
	if s.steps = s.findSteps(); len(s.steps) == 0 {
		s.steps = s.findSteps() // a step may have started another one, and ended, during the first search
	}
}

// exitResult returns how a subject has ended. Tests replace it to imitate older kernels.
var exitResult = handle.result

// wasKilled reports whether a signal ended a process, directly or through a handler that exits with 128+n.
func wasKilled(r Result) bool {
	return r.Signal != 0 || isEnding(syscall.Signal(r.Code-128))
}

// noteChildren remembers the current children. So they are found later even without the tag, which sudo may remove.
func (s *subject) noteChildren(pids []int) {
	for pid, start := range s.children {
		if !slices.Contains(pids, pid) && !lives(proc.Process{PID: pid, Start: start}) {
			delete(s.children, pid)
			delete(s.tree.members, pid)
		}
	}
	for _, pid := range pids {
		if _, known := s.children[pid]; known {
			continue
		}
		if p, err := proc.Get(pid); err == nil && p.PPID == s.PID {
			s.children[pid], s.lastStep = p.Start, max(s.lastStep, p.Start)
			s.tree.remember(p)
		}
	}
}

// findSteps returns the processes to wait for after the subject was killed, or has ended in an unknown way.
func (s *subject) findSteps() []proc.Process {
	s.tree.adoptSessions(s.sessions)
	left := s.tree.alive()
	if lives(s.script) { // a subshell has the same tag as the rest of its script
		rest := map[int]bool{s.script.PID: true}
		mark(rest, proc.Descendants(left, s.script.PID, nil))
		left = slices.DeleteFunc(left, func(p proc.Process) bool { return rest[p.PID] })
	}
	elsewhere := func(p proc.Process) bool { return p.Session != s.Session && !s.sessions.abandoned(p.Session) }
	if s.outcome.CodeUnknown {
		return slices.DeleteFunc(s.withoutBackground(left), elsewhere)
	}
	return slices.DeleteFunc(left, func(p proc.Process) bool {
		// A step may have its own session, as in "setsid STEP". Any other process there is a daemon.
		return elsewhere(p) && (s.children[p.PID] != p.Start || s.sentToBackground(p) || s.shielded(p))
	})
}

// withoutBackground removes the background jobs. A script that ends normally leaves nothing else.
func (s *subject) withoutBackground(list []proc.Process) []proc.Process {
	listed, background := map[int]bool{}, map[int]bool{}
	mark(listed, list)
	for _, p := range list {
		if !listed[p.PPID] && s.sentToBackground(p) {
			mark(background, append(proc.Descendants(list, p.PID, nil), p))
		}
	}
	return slices.DeleteFunc(list, func(p proc.Process) bool { return background[p.PID] || s.shielded(p) })
}

// sentToBackground reports whether the subject has gone on to a later step after p, or has given p no input, as "&" does.
func (s *subject) sentToBackground(p proc.Process) bool {
	const pipeline = 10 // in clock ticks: the parts of a pipeline start within 100 ms
	return p.Start+pipeline < s.lastStep || !s.readsNull && p.ReadsNull()
}

// shielded reports whether "&" or nohup has made p ignore a signal. That says nothing about the children of p: time(1)
// ignores SIGINT while it waits for a step.
func (s *subject) shielded(p proc.Process) bool { return slices.ContainsFunc(s.heeded, p.Ignores) }
