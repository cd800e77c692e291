package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/renew/held"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// failingStore is a lock service in memory. During an outage it refuses all requests, or never answers them.
type failingStore struct {
	silent bool
	down   atomic.Bool

	mu      sync.Mutex
	docs    map[string]record.Document
	version int
}

func (s *failingStore) List(ctx context.Context) (map[string]record.Document, error) {
	if down := s.down.Load(); down && s.silent {
		<-ctx.Done()
		return nil, &backend.ServiceError{Msg: "no answer", Kind: backend.ErrNoAnswer}
	} else if down {
		return nil, errRefused
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]record.Document{}
	for name, d := range s.docs {
		all[name] = stamped(d)
	}
	return all, nil
}

func stamped(d record.Document) record.Document {
	d.Now = record.Time(time.Now().UnixMicro())
	return d
}

func (s *failingStore) Load(ctx context.Context, name string) (record.Document, error) {
	all, err := s.List(ctx)
	return stamped(all[name]), err
}

func (s *failingStore) Swap(ctx context.Context, name string, old record.Document, c record.Change) (record.Document, bool, error) {
	if _, err := s.List(ctx); err != nil {
		return record.Document{}, false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	swapped := s.docs[name].Version == old.Version
	if swapped {
		s.version++
		s.docs[name] = record.Document{Text: c.Text, Version: strconv.Itoa(s.version)}
	}
	return stamped(s.docs[name]), swapped, nil
}

func (*failingStore) Wait(ctx context.Context, _ string, d time.Duration) (record.Document, error) {
	return record.Document{}, retry.Sleep(ctx, d)
}

func (*failingStore) Pause() time.Duration { return time.Second }

// scene is one command in one outage.
type scene struct {
	*testing.T
	*Service
	fail func() // begins the outage
}

// A flag changes the plan as that flag of the command line does.
type flag func(scene, *Plan)

func noWait(_ scene, p *Plan)    { p.Requests[0].NoWait = true }
func reentrant(_ scene, p *Plan) { p.Reentrant = true }
func withPID(_ scene, p *Plan)   { p.Requests[0].Owner.Watched = true }
func minHold(_ scene, p *Plan)   { p.MinHold = time.Hour }
func withToken(s scene, p *Plan) { p.Token = s.token() }
func detached(_ scene, p *Plan)  { p.Requests[0] = request(1, backend.Detached) }
func withFile(s scene, p *Plan)  { p.TokenFile = &memoryFile{token: s.token()} }

func waitFor(d time.Duration) flag { return func(_ scene, p *Plan) { p.Waiting.Wait = d } }
func oncePer(d time.Duration) flag {
	return func(_ scene, p *Plan) { p.Schedule.Period = calendar.Every(d) }
}

func (s scene) token() string { return acquireToken(s.T, s.Service, backend.Exclusive) }

func (s scene) plan(flags []flag) Plan {
	req := request(2, backend.Run)
	req.Grace = DefaultGrace
	req.TTL = DefaultTTLFor(s.Limits(), req.Grace)
	p := Plan{Requests: []backend.Request{req}}
	p.Waiting.Progress = func(string) acquire.Progress { return acquire.Progress{Keep: held.Options{ForJob: true}} }
	for _, f := range flags {
		f(s, &p)
	}
	return p
}

type command func(scene) error

// starts is a run that asks for its lock as the outage begins.
func starts(flags ...flag) command {
	return func(s scene) error {
		p := s.plan(flags)
		s.fail()
		l, err := takeFirst(s.Context(), s.Service, p)
		Undo([]Lock{l})
		return err
	}
}

// ends is a run whose command ends as the outage begins, just before a renewal.
func ends(exitCode int, flags ...flag) command {
	return func(s scene) error {
		var stillListed error
		p := s.plan(flags)
		p.Step.StillListed = func(why error) { stillListed = why }
		l, err := takeFirst(s.Context(), s.Service, p)
		check(s.T, err)
		_, err = l.Schedule.Claim(s.Context(), nil)
		check(s.T, err)
		time.Sleep(4900 * time.Millisecond)
		s.fail()
		ran := &backend.Result{ExitCode: exitCode}
		err = errors.Join(l.Schedule.Finish(s.Context(), ran), l.Detach(s.Context(), l.MinHold, ran))
		return errors.Join(err, stillListed)
	}
}

// sends is a command that needs only a few requests.
func sends(request func(s scene, token string) error) command {
	return func(s scene) error {
		token := s.token()
		s.fail()
		return request(s, token)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// commandsByRow has the commands for each row of the table in docs/reference/outages.md.
var commandsByRow = map[string][]command{
	"start with `--no-wait`":               {starts(noWait), starts(detached, noWait), starts(withPID, noWait)},
	"start with `--wait 5s`":               {starts(waitFor(5 * time.Second)), starts(detached, waitFor(5*time.Second))},
	"start with `--wait 5m`":               {starts(waitFor(5 * time.Minute)), starts(detached, waitFor(5*time.Minute))},
	"start without either flag":            {starts(), starts(detached), starts(withPID)},
	"start of a job that runs each minute": {starts(oncePer(time.Minute), noWait), starts(oncePer(time.Minute), waitFor(time.Second))},
	"start of a job that runs every 5 minutes or less often": {
		starts(oncePer(5*time.Minute), noWait), starts(oncePer(24*time.Hour), noWait), starts(oncePer(24*time.Hour), waitFor(time.Second)),
	},
	"start with `--reentrant` or a token": {
		starts(reentrant), starts(reentrant, noWait), starts(reentrant, waitFor(time.Second)),
		starts(withToken), starts(detached, withFile, noWait),
	},
	"end of a job or step: recording and releasing": {
		ends(0), ends(0, withPID), ends(0, minHold), ends(0, reentrant), ends(0, oncePer(time.Second)), ends(1, oncePer(time.Second)),
		ends(0, withToken),
	},
	"release after dlock was killed": {
		sends(func(s scene, token string) error { return s.FreeCrashed(s.Context(), []Taken{{"j", token}})[0] }),
	},
	"`renew`, `release`, `inspect --check`": {
		sends(func(s scene, token string) error { return errorOf(s.Renew(s.Context(), "j", token, 0)) }),
		sends(func(s scene, token string) error { return s.Release(s.Context(), "j", token, StepProgress{}) }),
		sends(func(s scene, token string) error {
			return errorOf(s.Revoke(s.Context(), "j", Revocation{Prefix: token}))
		}),
		sends(func(s scene, _ string) error { return errorOf(s.InspectPatiently(s.Context())) }),
		sends(func(s scene, _ string) error { return errorOf(s.InspectPatiently(s.Context(), "j")) }),
	},
	"`inspect`, `forget`": {
		sends(func(s scene, _ string) error { return errorOf(s.Inspect(s.Context())) }),
		sends(func(s scene, _ string) error { return errorOf(s.Forget(s.Context(), "other", Selection{})) }),
	},
}

// outage is what happens to the service, and what the user has prepared for.
type outage struct {
	length, configured time.Duration
	silent             bool
}

func (o outage) meets(t *testing.T, c command) (err error) {
	virtualtime.Test(t, func(t *testing.T) {
		store := &failingStore{silent: o.silent, docs: map[string]record.Document{}}
		s := Open(record.NewEngine(store, new(memorytest.Server).Open("").Limits))
		s.Outage = o.configured
		err = c(scene{t, s, func() {
			store.down.Store(true)
			time.AfterFunc(o.length, func() { store.down.Store(false) })
		}})
		time.Sleep(time.Hour) // requests that were abandoned end
	})
	return err
}

// TestPatienceTable takes the expected results from the manual.
func TestPatienceTable(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/outages.md")
	check(t, err)
	rows := regexp.MustCompile(`(?m)^\| (.+) \| .+ \| (works|may fail) \| (works|may fail) \|$`).FindAllStringSubmatch(string(page), -1)
	if len(rows) != len(commandsByRow) {
		t.Errorf("the manual has %d rows, and this test %d", len(rows), len(commandsByRow))
	}
	for _, row := range rows {
		if commandsByRow[row[1]] == nil {
			t.Errorf("no command tests %q", row[1])
		}
		for i, c := range commandsByRow[row[1]] {
			for column, o := range []outage{{length: 14 * time.Second}, {length: 110 * time.Second, configured: failover}} {
				if row[2+column] == "works" {
					o.mustSpare(t, fmt.Sprint(row[1], ", command ", i), c)
					continue
				}
				o.length += 5 * time.Second // the last try comes after a random pause
				if err := o.meets(t, c); !errors.Is(err, backend.ErrUnavailable) {
					t.Errorf("%s, command %d, %+v: it did not give up: %v", row[1], i, o, err)
				}
			}
		}
	}
}

func (o outage) mustSpare(t *testing.T, name string, c command) {
	t.Helper()
	for _, o.silent = range []bool{false, true} {
		if err := o.meets(t, c); err != nil {
			t.Errorf("%s, %+v: %v", name, o, err)
		}
	}
}

func TestPatienceBeyondTheTable(t *testing.T) {
	longTTL := func(_ scene, p *Plan) { p.Requests[0].TTL = 5 * time.Minute }
	long := outage{length: 4 * time.Minute}
	outage{length: time.Minute}.mustSpare(t, "the end of a job with a long TTL", ends(0, longTTL, oncePer(time.Second)))
	outage{length: time.Minute}.mustSpare(t, "the end of a step with a long TTL", ends(0, withToken))
	if err := (outage{length: 70 * time.Second, silent: true}).meets(t, ends(0, longTTL)); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("the release of a long lease did not give up: %v", err)
	}
	long.mustSpare(t, "--reentrant with a long wait", starts(reentrant, waitFor(5*time.Minute)))
	long.mustSpare(t, "--token-file with a long wait", starts(detached, withFile, waitFor(5*time.Minute)))
	outage{length: 50 * time.Second}.mustSpare(t, "--reentrant without a limit", starts(reentrant))
	outage{length: 12 * time.Second}.mustSpare(t, "a fifth of the period", starts(noWait, oncePer(time.Minute)))
}

func TestCommandsGiveUpWhenTheyAnnounced(t *testing.T) {
	var announced atomic.Int64
	announce := func(_ error, limit time.Duration) { announced.Store(int64(limit)) }
	verbose := func(_ scene, p *Plan) {
		p.Waiting.Progress = func(string) acquire.Progress { return acquire.Progress{Outage: announce} }
	}
	for name, c := range map[string]command{
		"start":     starts(verbose),
		"--wait":    starts(verbose, waitFor(5*time.Minute)),
		"periodic":  starts(verbose, oncePer(time.Hour), noWait),
		"reentrant": starts(verbose, reentrant),
		"step":      starts(verbose, withToken),
		"inspect":   sends(func(s scene, _ string) error { return errorOf(s.Inspect(s.Context())) }),
	} {
		for _, o := range []outage{{}, {silent: true}, {configured: failover}} {
			o.length = 30 * time.Minute
			announced.Store(0)
			var took time.Duration
			err := o.meets(t, func(s scene) error {
				s.OnRetry = announce
				began := time.Now()
				defer func() { took = time.Since(began) }()
				return c(s)
			})
			const lastAttempt = 15 * time.Second // it may begin just before the limit
			if limit := time.Duration(announced.Load()); err == nil || limit == 0 || (took-limit).Abs() > lastAttempt {
				t.Errorf("%s, %+v: announced %v, and ended after %v with %v", name, o, limit, took, err)
			}
		}
	}
}
