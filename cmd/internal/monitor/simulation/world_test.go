// Package simulation drives the whole check through seeded stories in virtual time. Hosts start jobs and check them with the
// real rules, on a lock service in memory. Each story then compares the messages with what has really happened.
package simulation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/monitor/alarm"
	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/testkit/memorytest"
)

const (
	day        = 24 * time.Hour
	beat       = 5 * time.Minute  // all schedules are multiples of it
	checkPause = 15 * time.Minute // between two checks. The hosts take turns, since checks take most of a story's time
	allJobs    = "zz-all"
	maxLate    = 10 * time.Minute // the default of --max-late
)

// world is the hosts, their lock service and the receiver of their alarms.
type world struct {
	t          *testing.T
	server     *memorytest.Server
	service    *engine.Service
	hosts      []*host
	receive    func(message string)
	isDeaf     bool     // the receiver is down
	sharesLock bool     // each job has --also-shared with allJobs
	log        []string // what has happened, for a test that fails
}

type host struct {
	name    string
	crontab map[string]calendar.Period
	disk    *engine.Service // its local locks
}

func newWorld(t *testing.T, hosts int) *world {
	w := &world{t: t, server: &memorytest.Server{}}
	w.service = engine.Open(w.server.Open(""))
	for i := range hosts {
		disk := engine.Open(new(memorytest.Server).Open(""))
		w.hosts = append(w.hosts, &host{name: fmt.Sprint("web", i+1), crontab: map[string]calendar.Period{}, disk: disk})
	}
	return w
}

func (w *world) note(format string, args ...any) {
	w.log = append(w.log, time.Now().UTC().Format("Mon 15:04 ")+fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s\n\n%s", fmt.Sprintf(format, args...), strings.Join(w.log, "\n"))
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *world) cron(expression string) calendar.Period {
	period, err := calendar.Cron(expression, time.UTC, maxLate)
	w.must(err)
	return period
}

// outcome is what has become of a start.
type outcome int

const (
	skipped outcome = iota
	paused
	ran
)

// start does what dlock run --cron does.
func (w *world) start(h *host, name string, exitCode int) outcome {
	ctx := w.t.Context()
	who := backend.Owner{Kind: backend.Run, User: "app", Host: h.name, BootID: h.name, PID: 1}
	requests := []backend.Request{{Name: name, Mode: backend.Mode{Kind: backend.Exclusive}, TTL: engine.DefaultTTL, NoWait: true, Owner: who}}
	if w.sharesLock {
		requests = append(requests, requests[0])
		requests[1].Name, requests[1].Mode.Kind = allJobs, backend.Shared
	}
	asked := w.service.Ask(engine.Plan{
		Requests: requests,
		Command:  []string{name}, Schedule: schedule.Options{Period: h.crontab[name]},
	})
	taken, err := asked.Take(ctx)
	if _, isSkip := errors.AsType[*engine.SkipError](err); isSkip {
		return skipped
	}
	if err != nil {
		refusal, err := asked.Refuse(ctx, err)
		w.must(err)
		if refusal.Paused == nil {
			w.fail("%s finds its lock busy", name)
		}
		return paused
	}
	lock := taken[0]
	defer engine.Undo(taken[1:])
	skip, err := lock.Schedule.Claim(ctx, lock.Grant().Last)
	w.must(err)
	if skip != nil {
		w.must(lock.Release(ctx, nil))
		return skipped
	}
	time.Sleep(time.Second)
	result := &backend.Result{ExitCode: exitCode, Took: time.Second}
	w.must(lock.Schedule.Finish(ctx, result))
	w.must(lock.Release(ctx, result))
	return ran
}

var operator = backend.Owner{Kind: backend.Detached, User: "ann", Host: "laptop", BootID: "laptop"}

func (w *world) pause(name string, d time.Duration) {
	lock, err := w.service.Status(w.t.Context(), name)
	w.must(err)
	w.must(w.service.Pausing([]backend.Status{lock}, engine.PauseRequest{For: d, By: operator}).Run(w.t.Context()))
}

func (w *world) resume(name string) {
	lock, err := w.service.Status(w.t.Context(), name)
	w.must(err)
	if pause := schedule.PauseOf(lock); pause != nil {
		w.must(w.service.Resume(w.t.Context(), name, pause, engine.StepProgress{}))
	}
}

func (w *world) silence(name string, d time.Duration) {
	_, err := schedule.SetSilence(w.t.Context(), w.service.Backend(), name, operator, d)
	w.must(err)
}

// check does what dlock inspect --check --lint --notify does.
func (w *world) check(h *host) {
	ctx := w.t.Context()
	look := verdict.Look{
		Again:   func() status.Report { return status.Look(ctx, w.service.InspectOnce, w.service.Limits(), "") },
		Linted:  verdict.Linted{Reader: "crontab:1000", Schedules: map[string][]schedule.Line{}},
		Suggest: suggest,
		StoreEdit: func(lock backend.Status, lines []schedule.Line) bool {
			w.must(schedule.Postpone(ctx, w.service.Backend(), lock, lines))
			return true
		},
	}
	for name, period := range h.crontab {
		look.Linted.Schedules[name] = []schedule.Line{{Crontab: schedule.Crontab{Host: h.name, User: "app"}, Period: period}}
	}
	err := alarm.Check{
		Service: "memory://", Host: alarm.Host{Name: h.name}, Suggest: suggest, Hide: func(line string) string { return line },
		Shared: w.service.AlarmStore("receiver"), Local: []alarm.Store{h.disk.AlarmStore("receiver")},
		Marks: w.service.AlarmStore("receiver"), Roster: h.disk.AlarmStore("roster"),
		Look: func(context.Context, error) verdict.Checked { return look.Check(look.Again()) },
		Deliver: func(_ context.Context, message, _ string) error {
			if w.isDeaf {
				return errDeaf
			}
			w.receive(message)
			return nil
		},
	}.Run(ctx)
	if !errors.Is(err, errDeaf) {
		w.must(err)
	}
}

var errDeaf = errors.New("the receiver is down")

func suggest(subcommand string, args ...string) string {
	return strings.Join(append([]string{"dlock", subcommand}, args...), " ")
}
