package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// siteJobs has the locks of each job. The names sort both before and after the job's own, and nightly also takes db in a nested run.
var siteJobs = [][]string{{"backup", "volume", "zz-all"}, {"prune", "cache", "volume"}, {"nightly", "zz-all"}, {"db"}, {"report", "cache"}}

var siteLocks = []string{"backup", "cache", "db", "nightly", "prune", "report", "volume", "zz-all"}

// site knows what really happens while jobs run and two operators pause them.
type site struct {
	t      *testing.T
	server *memorytest.Server

	mu        sync.Mutex
	pid       int
	working   map[string]int
	operators [2]*operator
	nightly   int           // the PID of its run, or 0
	isNesting bool          // that run is waiting for db
	dbUses    int           // grows whenever anything but that nested run asks for db
	dbRuns    int           // that have asked, and haven't ended
	turn      chan struct{} // operators talk to each other before they claim or resume a lock
}

type operator struct {
	*site
	service   *Service
	random    *rand.Rand
	claims    []string        // what its pause names
	relies    map[string]bool // on these, which were confirmed
	isWaiting bool            // for a pause, so its maintenance can wait too
	resumed   map[string]bool // by the other one, to end a stalemate
}

func (s *site) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) owner(kind backend.OwnerKind) (o backend.Owner) {
	s.locked(func() {
		s.pid++
		o = request(s.pid, kind).Owner
	})
	return o
}

// under runs work under the locks, and checks that none of them is paused.
func (s *site) under(ctx context.Context, names []string, work func(pid int)) {
	service, _ := connect(s.server)
	plan, who := Plan{}, s.owner(backend.Run)
	for _, name := range names {
		req := request(0, backend.Run)
		req.Name, req.Owner = name, who
		if name == "zz-all" {
			req.Mode.Kind = backend.Shared
		}
		plan.Requests = append(plan.Requests, req)
	}
	taken, err := service.Ask(plan).Take(ctx)
	if err != nil {
		if ctx.Err() == nil {
			s.t.Errorf("%s has lost a run: %v", names[0], err)
		}
		return
	}
	defer Undo(taken)
	count := func(n int) {
		s.locked(func() {
			for _, name := range names {
				s.working[name] += n
				if s.operators[0].relies[name] || s.operators[1].relies[name] {
					s.t.Errorf("%s works while %s is paused", names[0], name)
				}
			}
		})
	}
	count(1)
	work(who.PID)
	count(-1)
}

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}

// startAgainAndAgain is one host's cron for a job.
func (s *site) startAgainAndAgain(ctx context.Context, names []string, r *rand.Rand) {
	work := func(int) { time.Sleep(between(r, 5*time.Second, 40*time.Second)) }
	for time.Sleep(between(r, 0, 2*time.Minute)); ctx.Err() == nil; time.Sleep(between(r, time.Minute, 4*time.Minute)) {
		switch names[0] {
		case "db":
			s.locked(func() { s.dbUses++; s.dbRuns++ })
			s.under(ctx, names, work)
			s.locked(func() { s.dbRuns-- })
		case "nightly":
			s.under(ctx, names, func(pid int) {
				s.locked(func() { s.nightly = pid })
				work(pid)
				s.locked(func() { s.isNesting = true })
				s.under(ctx, []string{"db"}, func(int) { s.locked(func() { s.isNesting = false }) })
				s.locked(func() { s.nightly = 0 })
			})
		default:
			s.under(ctx, names, work)
		}
	}
}

func (o *operator) colleague() *operator {
	if o == o.operators[0] {
		return o.operators[1]
	}
	return o.operators[0]
}

func (o *operator) inTurn(f func()) {
	o.turn <- struct{}{}
	f()
	<-o.turn
}

// pauseMore adds some locks to its pause, which extends the others.
func (o *operator) pauseMore() {
	var dbUses, nightly int
	var isDBIdle bool
	o.inTurn(func() {
		o.locked(func() {
			isDBIdle = o.dbRuns == 0 && !slices.Contains(slices.Concat(o.claims, o.colleague().claims), "db")
			for _, name := range siteLocks {
				if o.random.IntN(3) == 0 && !slices.Contains(o.claims, name) {
					o.claims = append(o.claims, name)
				}
			}
			o.dbUses++
			dbUses, nightly = o.dbUses, o.nightly
			clear(o.resumed)
		})
	})
	if len(o.claims) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(o.t.Context(), 3*time.Hour)
	defer cancel()
	states, err := o.service.Inspect(ctx, o.claims...)
	if err != nil {
		o.t.Error(err)
	}
	pausing := o.service.Pausing(states, PauseRequest{For: 24 * time.Hour, By: o.owner(backend.Detached), OnStalemate: func(found Stalemate) {
		isReal := false
		o.locked(func() {
			isReal = o.isNesting && found.Paused[0].Name == "db"
			if isReal && isDBIdle && o.dbUses == dbUses && o.nightly == nightly {
				o.t.Errorf("the pause of %v took the idle db from a job that was already running", o.claims)
			}
		})
		if isReal {
			o.followHint(ctx)
		}
	}})
	if err := pausing.Run(ctx); err != nil {
		o.t.Errorf("the pause of %v: %v", o.claims, err)
		return
	}
	for i, c := range pausing.Confirmed(ctx) {
		o.locked(func() {
			name := states[i].Name
			o.relies[name] = !o.resumed[name]
			if left := c.EndsIn - time.Since(c.At); left < 24*time.Hour-5*time.Second || (o.relies[name] && o.working[name] > 0) {
				o.t.Errorf("%s is confirmed for %v, with %d jobs at work", name, left, o.working[name])
			}
		})
	}
}

// followHint resumes db once the colleague's maintenance is over.
func (o *operator) followHint(ctx context.Context) {
	o.locked(func() { o.relies["db"] = false })
	for done := false; !done && ctx.Err() == nil; time.Sleep(time.Second) {
		o.inTurn(func() {
			o.locked(func() {
				if done = !o.colleague().relies["db"] || o.colleague().isWaiting; done {
					o.colleague().resumed["db"] = true
					o.colleague().relies["db"] = false
				}
			})
			if done {
				o.resume("db")
			}
		})
	}
}

func (o *operator) resume(name string) {
	st, err := o.service.Status(o.t.Context(), name)
	if pause := schedule.PauseOf(st); pause != nil {
		err = o.service.Resume(o.t.Context(), name, pause, StepProgress{})
	}
	if err != nil {
		o.t.Error(err)
	}
}

func (o *operator) maintain() {
	time.Sleep(between(o.random, time.Minute, 10*time.Minute))
	for range 1 + o.random.IntN(2) {
		o.locked(func() { o.isWaiting = true })
		o.pauseMore()
		o.locked(func() { o.isWaiting = false })
		time.Sleep(between(o.random, time.Minute, 3*time.Minute))
	}
	o.inTurn(func() {
		var own []string
		o.locked(func() {
			clear(o.relies)
			own = slices.DeleteFunc(o.claims, func(name string) bool { return slices.Contains(o.colleague().claims, name) })
			o.claims = nil
		})
		for _, name := range own {
			o.resume(name)
		}
	})
}

// TestRandomPauses wants every pause to confirm, and no job to work during one. An operator only has to resume a lock in between if
// no order of taking could have avoided that, and only does so when dlock says it.
func TestRandomPauses(t *testing.T) {
	t.Parallel()
	for seed := range uint64(integration.Rounds(32)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				s := &site{t: t, server: new(memorytest.Server), working: map[string]int{}, turn: make(chan struct{}, 1)}
				for i := range s.operators {
					service, _ := connect(s.server)
					s.operators[i] = &operator{site: s, service: service, random: rand.New(rand.NewPCG(seed, uint64(i))), relies: map[string]bool{}, resumed: map[string]bool{}}
				}
				ctx, stop := context.WithCancel(t.Context())
				var jobs, people sync.WaitGroup
				for i, names := range slices.Repeat(siteJobs, 2) {
					jobs.Go(func() { s.startAgainAndAgain(ctx, names, rand.New(rand.NewPCG(seed, uint64(10+i)))) })
				}
				for _, o := range s.operators {
					people.Go(func() {
						for i := 0; i < 4 && !t.Failed(); i++ {
							o.maintain()
						}
					})
				}
				people.Wait()
				stop()
				jobs.Wait()
				time.Sleep(time.Minute) // for the releases
			})
		})
	}
}
