package cmd

import (
	"cmp"
	"syscall"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/session"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/target"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/runner"
)

// jobOptions are the options that dlock run and dlock acquire --pid share.
type jobOptions struct {
	lockFlags
	name      string
	pool      members
	reentrant bool
	grace     duration
	stop      stopFlags
	maxRun    duration

	// Only dlock run has flags for these.
	onLost     string
	background string
	closes     bool // flock's -o
}

// jobVariables are the flags of jobOptions that have a variable.
var jobVariables = []string{"ttl", "grace", "kill-mode", "stop-signal"}

// job takes the locks, supervises a process and releases them again. That process is either the command of dlock run or the
// script that called dlock acquire --pid.
type job struct {
	*app
	opts    *jobOptions
	guard   *runner.Guard
	signals *runner.Signals
}

// work says what runs under which locks.
type work struct {
	plan    engine.Plan
	command session.Job // without what jobOptions decide

	// acquired is called before the start. After an error, the locks are released.
	acquired func([]engine.Lock) error
}

// newJob starts the guard process, which the caller must close. Call it early, since the guard takes the longest.
func newJob(a *app, o *jobOptions, signals *runner.Signals) *job {
	const killed = "dlock ended unexpectedly, so its guard sends SIGKILL to the command"
	j := &job{app: a, opts: o, guard: runner.StartGuard(), signals: signals}
	j.guard.SetMessage(a.ui.ErrorLine(o.name, killed, runner.MessageTime), a.ui.Terminal || a.ui.Verbose || a.ui.CI)
	a.ui.PrintAfter(j.signals.Await)
	return j
}

// do takes the locks from the service of t, runs the work, and releases the locks. The error says why it did not start.
func (j *job) do(service *engine.Service, t target.Target, w work) (none session.Outcome, _ error) {
	// If a signal ended this process while it forks the guard process, the child would keep the
	// lock's file open until it executes its program.
	j.signals.Await()
	if isScript := w.command.Process.PID != 0; isScript || !service.Limits().NoDeadline {
		if err := j.guard.Await(); err != nil {
			return none, err
		}
	}
	go session.Prepare()
	_, finish := j.watchCleanup(service)
	defer finish()
	events := &runEvents{ui: j.ui, opts: j.opts, target: t}
	w.plan.Waiting.Progress = waitProgress(j.ui, service.Limits(), events.keep)
	taken, err := j.waitForLocks(service, w.plan, &j.opts.lockFlags, j.signals)
	if err != nil {
		return none, err
	}
	events.lockWarnings.forgetFailures() // earlier failures concern locks that the wait has given up and taken again
	if err := w.acquired(taken); err != nil {
		engine.Undo(taken)
		return none, err
	}
	j.noteShortGrace(taken[0].Lease())
	j.prepareCrash(t, taken)
	syscall.Umask(relaxUmask())
	return session.Run(session.Locks{List: taken, Namespace: t.Namespace, Service: service.Limits()}, j.complete(w.command), events)
}

// complete adds when and how to stop a command.
func (j *job) complete(c session.Job) session.Job {
	c.Signals = j.signals
	c.Guard = j.guard
	c.MaxRun = time.Duration(j.opts.maxRun)
	c.Grace = time.Duration(j.opts.grace)
	c.KillMode = runner.KillMode(j.opts.stop.mode)
	c.StopSignal = syscall.Signal(j.opts.stop.signal)
	c.Background = backgrounds[j.opts.background]
	c.IgnoreLoss = j.opts.onLost == "warn"
	return c
}

// noteShortGrace says if the lease is too short for --grace.
func (j *job) noteShortGrace(lease backend.Lease) {
	if grace := time.Duration(j.opts.grace); j.settings.given("grace") != notGiven && lease.ShortGrace(grace) < grace {
		j.ui.Note(j.opts.name, "if the lock is lost, the command gets only a third of the TTL to stop. To give it the full --grace %v, use --ttl %v",
			text.Exact(grace), text.Exact(3*grace))
	}
}

// plan returns the plan for the lock NAME, with who as its holder. It refuses what the service cannot do.
func (o *jobOptions) plan(s settings, limits backend.Limits, who backend.Owner) (engine.Plan, error) {
	leases, grace := limits, o.grace
	if who.Kind == backend.Detached {
		leases = limits.ForDetached()
		grace = 0 // there is no command yet, but the TTL must allow for the grace period of the steps
	}
	ttl, err := s.chooseTTL(o.ttl, o.grace, leases)
	req := o.request(o.name, who, ttl, grace)
	waiting := acquire.Options{Wait: time.Duration(o.wait), MaxWaiters: int(o.maxWaiters), CheckParent: true}
	p := engine.Plan{Requests: []backend.Request{req}, Waiting: waiting, Pool: o.pool}
	return p, cmp.Or(o.checkPoolWorks(limits), err, o.checkLimits(limits, req))
}
