package cmd

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/owner"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/renew/held"
	"github.com/dlock/dlock/runner"
)

// pauseOptions are the flags and arguments of dlock pause.
type pauseOptions struct {
	jobNames
	length       length
	reason       string
	wait         duration
	noWait       bool
	allowUnknown bool
}

const pauseExamples = `  dlock pause --for 8h --reason 'database upgrade' db-backup session-gc
  dlock resume db-backup session-gc`

const pauseLong = `Keep jobs from starting on any host. dlock waits until their current runs have
ended, so once it returns, you can begin your maintenance.

The pause ends by itself after --for, or earlier with dlock resume. To extend
it, repeat the command; a second pause never shortens the first.

A periodic job that starts during the pause exits with 75, prints nothing under
cron, and doesn't count as missed. Any other run finds the lock busy.

If you interrupt dlock or --wait runs out, the running job carries on. The jobs
that dlock has listed as paused stay paused.

Exit codes:
  0    paused` + unknownJobExitCodes + `
  75   with --wait: a job is still running` + deniedExitCode

const unknownJobExitCodes = usageExitCode + ", or an unknown name; nothing was changed" + failureExitCodes

func newPauseCmd(a *app) *cobra.Command {
	o := &pauseOptions{}
	c := &cobra.Command{
		Use:     "pause --for D [flags] NAME…",
		Short:   "Keep jobs from starting for a while",
		Long:    pauseLong,
		Example: pauseExamples,
		Args: func(c *cobra.Command, names []string) error {
			if c.Flags().Changed("for") && o.length.duration == 0 {
				return o.length.check(c.Flags(), time.Second, "to end a pause: "+exampleWith(c, "resume", names))
			}
			return o.length.check(c.Flags(), time.Second, "for example: "+exampleWith(c, "pause --for 4h", names))
		},
		RunE: func(c *cobra.Command, args []string) (err error) {
			if o.jobNames, err = a.parseJobNames("pause", args); err != nil {
				return err
			}
			if o.allowUnknown {
				o.isKnown = func(backend.Status) bool { return true }
			}
			o.noWait = c.Flags().Changed("wait") && o.wait == 0
			return a.withJobs(o.jobNames, func(service *engine.Service, _ []backend.Status) error { return a.pause(o, service) })
		},
		ValidArgsFunction: a.completeNames,
	}
	c.Flags().Var(&o.length, "for", "end the pause after `D`, such as 30m, 8h or 2d")
	c.Flags().StringVar(&o.reason, "reason", "", "`TEXT` that tells others why")
	c.Flags().VarP(&o.wait, "wait", "w", "wait up to `D` for running jobs (default: no limit)")
	c.Flags().BoolVar(&o.allowUnknown, "allow-unknown", false, "also pause a job that has never run, or whose history is lost")
	return c
}

// pausing is one dlock pause. It never takes a pause back, since another dlock pause may have confirmed it to someone.
type pausing struct {
	*app
	opts    *pauseOptions
	service *engine.Service
	signals *runner.Signals
	began   time.Time

	confirmed map[string]confirmedPause
}

type confirmedPause struct {
	*schedule.Pause
	at time.Time
}

func (c confirmedPause) isOver() bool { return c.Pause == nil || time.Since(c.at) >= c.EndsIn }

func (a *app) pause(o *pauseOptions, service *engine.Service) error {
	if err := engine.CheckPause(service.Limits(), time.Duration(o.length.duration)); err != nil {
		return err
	}
	p := &pausing{app: a, opts: o, service: service, signals: runner.Subscribe(), began: time.Now(), confirmed: map[string]confirmedPause{}}
	p.signals.Await()
	_, finish := a.watchCleanup(service)
	defer finish()
	err := p.pauseAll()
	var unpaused []string
	for _, name := range o.names {
		if c := p.confirmed[name]; c.isOver() {
			unpaused = append(unpaused, name)
		} else {
			a.printResult(name, status.PauseNotice(c.Pause).Describe(c.at))
		}
	}
	if len(unpaused) == 0 {
		return err
	}
	if err == nil {
		return &exitError{code: exitUnavailable, lock: unpaused[0], msg: "the pause ran out before dlock had confirmed all of them", hint: "use a longer --for"}
	}
	a.ui.Warn("", "not paused: %s", strings.Join(unpaused, ", "))
	return err
}

// pauseAll goes through the names again after a wait, so that each pause lasts for its whole time once no job is running.
func (p *pausing) pauseAll() error {
	for again := true; again; {
		again = false
		for _, name := range p.opts.names {
			waited, err := p.pauseOne(name)
			if err != nil {
				return p.named(name, err)
			}
			again = again || waited
		}
	}
	return nil
}

func (p *pausing) pauseOne(name string) (waited bool, err error) {
	wait := interrupt.NewWait(p.signals)
	var wasBusy atomic.Bool
	r := p.request(name)
	r.Waiting.OnBusy = func() {
		wasBusy.Store(true)
		wait.Begin()
	}
	err = wait.Run(func(ctx context.Context) error {
		pause, err := p.service.Pause(ctx, r)
		if pause != nil {
			p.confirmed[name] = confirmedPause{pause, time.Now()}
		}
		return err
	}, func() {})
	if _, isPaused := errors.AsType[*engine.UnannouncedError](err); isPaused {
		p.ui.Warn(name, "paused, but its starts will print an error and count as missed: %v", err)
		err = nil
	}
	if failed, ok := errors.AsType[*acquire.LockError](err); ok {
		err = p.notAcquired(failed.Request, &lockFlags{wait: p.opts.wait, busyCode: exitBusy}, failed.Err)
	}
	return wasBusy.Load(), err
}

func (p *pausing) request(name string) engine.PauseRequest {
	r := engine.PauseRequest{
		Name: name, For: time.Duration(p.opts.length.duration), By: owner.Self(backend.Detached, nil, p.opts.reason), NoWait: p.opts.noWait,
		Waiting: acquire.Options{CheckParent: true, Progress: waitProgress(p.ui, p.service.Limits(), func(string) held.Options { return held.Options{} })},
	}
	if p.opts.wait > 0 {
		r.Waiting.Wait = time.Duration(p.opts.wait) - time.Since(p.began)
		r.NoWait = r.Waiting.Wait <= 0
	}
	return r
}

// skippedByPause ends a periodic start that has met a pause. It has done no work, so it still fails, but it causes no mail.
func (a *app) skippedByPause(o *runOptions, summary *runSummary, busy *exitError) error {
	summary.Message = "skipped: " + status.PauseNotice(busy.refusal.Paused).Describe(time.Now())
	if busy.lock != o.name {
		summary.Message = "skipped: " + busy.lock + " is" + strings.TrimPrefix(summary.Message, "skipped:")
	}
	a.printCronSkip(o.name, summary.Message, false)
	if a.ui.Terminal {
		a.ui.Print("hint", "", a.settings.resumeHint(busy.lock))
	}
	return &exitError{code: busy.code, outcome: outcomeBusy, refusal: busy.refusal}
}

func (s settings) resumeHint(name string) string {
	return "to end the pause for everyone: " + s.suggest("resume", name)
}
