//go:build full && linux

package sweep

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// point is one scenario with one fault, in a directory and a namespace of its own.
type point struct {
	service
	fault
	at int64 // the number of the request that meets the fault

	t                     *testing.T
	dlock, dir, namespace string
	began                 time.Time

	requests    atomic.Int64
	hit         atomic.Bool
	victimEnded atomic.Bool
	endInDoubt  atomic.Bool // after the signal, even a job that succeeds may count as crashed or stopped

	notes              sync.Mutex
	broken, transcript []string
	inexcusable        bool // load can't explain one of the broken promises
}

func (s *sweep) try(t *testing.T, play scenario, f fault, at int64) *point {
	p := &point{
		service: s.service, fault: f, at: at,
		t: t, dlock: s.dlock, dir: t.TempDir(), namespace: fmt.Sprint("p", s.namespaces.Add(1)), began: time.Now(),
	}
	play(p)
	p.guarantee(p.read("overlap") == "", "two jobs at once")
	var last uint64
	for text := range strings.FieldsSeq(p.read("fences")) {
		fence, _ := strconv.ParseUint(text, 10, 64)
		p.guarantee(fence > last, "a fencing token did not grow")
		last = fence
	}
	p.note("started %q, ended %q, inbox %q", p.started(), p.read("ended"), p.read("inbox"))
	if len(p.broken) > 0 {
		p.keepLogs()
	}
	return p
}

// keepLogs saves the transcript and each host's debug log, even if the second try will pass.
func (p *point) keepLogs() {
	kept, err := os.CreateTemp("", "dlock-sweep-*.log")
	if err != nil {
		p.t.Fatal(err)
	}
	defer kept.Close()
	p.notes.Lock()
	defer p.notes.Unlock()
	fmt.Fprintln(kept, strings.Join(p.transcript, "\n"))
	names, _ := fs.Glob(os.DirFS(p.dir), "*.debug") // the pattern is valid
	for _, name := range names {
		fmt.Fprintf(kept, "\n%s:\n%s", name, p.read(name))
	}
	fmt.Printf("logs: %s: %s\n", p.t.Name(), kept.Name())
}

// job returns a command that records its start and its end, and whether another job was running.
func job(work string, code int) string {
	return fmt.Sprintf(`exec 9>busy; flock -n 9 || echo >overlap; echo $WHO >>started; echo $DLOCK_FENCE >>fences
		echo last words; %s; echo $WHO >>ended; exit %d`, work, code)
}

func (p *point) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(p.dir, name)) // a missing file counts as empty
	return string(text)
}

// started returns the hosts that have started the job, in their order.
func (p *point) started() []string { return strings.Fields(p.read("started")) }

func (p *point) hasStarted(host string) bool { return slices.Contains(p.started(), host) }

func (p *point) hasEnded(host string) bool {
	return slices.Contains(strings.Fields(p.read("ended")), host)
}

func (p *point) await(what string, done func() bool) {
	for end := time.Now().Add(patience); !done() && time.Now().Before(end); {
		time.Sleep(50 * time.Millisecond)
	}
	p.expect(done(), "timed out waiting for %s", what)
}

func (p *point) note(format string, args ...any) {
	p.notes.Lock()
	defer p.notes.Unlock()
	p.transcript = append(p.transcript, fmt.Sprintf("%6.2f %s", time.Since(p.began).Seconds(), fmt.Sprintf(format, args...)))
}

// expect records a broken promise that a busy machine may explain. Its text must be the same in each try.
func (p *point) expect(holds bool, otherwise string, args ...any) {
	if holds {
		return
	}
	p.note("BROKEN: "+otherwise, args...)
	p.notes.Lock()
	defer p.notes.Unlock()
	p.broken = append(p.broken, fmt.Sprintf(otherwise, args...))
}

// guarantee is expect for a promise that holds under any load.
func (p *point) guarantee(holds bool, otherwise string) {
	p.expect(holds, "%s", otherwise)
	p.notes.Lock()
	defer p.notes.Unlock()
	p.inexcusable = p.inexcusable || !holds
}

// conclude is guarantee for a promise that rests on the earlier steps of the scenario. If one of those has gone wrong, load may
// explain both: for example, a job that timed out before it started leaves no failure for the check to find.
func (p *point) conclude(holds bool, otherwise string) {
	p.notes.Lock()
	asPlanned := len(p.broken) == 0
	p.notes.Unlock()
	if asPlanned {
		p.guarantee(holds, otherwise)
	} else {
		p.expect(holds, "%s", otherwise)
	}
}

func (p *point) expectAtMostOneRun() {
	p.guarantee(len(p.started()) <= 1, "the job ran twice in one period")
}

func (p *point) expectCode(victim result, usual int) {
	signalled := p.signal != 0 && victim.code == 128+int(p.signal)
	p.expect(victim.code == usual || signalled, "exit code %d", victim.code)
}

// expectRun checks that the victim has run its job, unless it reports a signal.
func (p *point) expectRun(victim result, code int) {
	p.expectCode(victim, code)
	p.conclude(p.hasEnded("a") || (!p.harmless() && victim.code != code), "the run is lost")
	p.expect(!p.harmless() || !strings.Contains(victim.stderr, "lock was lost"), "false report of a lost lock")
}

// expectAlarm returns the output of a check, which must find a problem.
func (p *point) expectAlarm(names ...string) string {
	check := p.run("c", append([]string{"inspect", "--check"}, names...)...)
	p.conclude(check.code != 0, "the check misses a job that failed or did not run")
	p.expect(check.code <= 1, "the check exits with %d", check.code)
	return check.stdout
}

func (p *point) expectNoAlarm(names ...string) {
	p.expect(p.run("c", append([]string{"inspect", "--check"}, names...)...).code == 0, "false alarm after a success")
}

// expectVerdict checks that a check tells the truth about a run in which the victim took part.
func (p *point) expectVerdict(succeeded bool) {
	if !succeeded {
		p.expectAlarm()
	} else if !p.endInDoubt.Load() {
		p.expectNoAlarm()
	}
}

// expectFree checks that no holder or waiter remains, except those of busyHosts. Only SIGKILL may leave one to its lease.
func (p *point) expectFree(busyHosts ...string) {
	pauses := []time.Duration{0, time.Second, 2 * time.Second}
	if p.kills() {
		pauses = []time.Duration{100 * time.Millisecond, 6 * time.Second, 10 * time.Second, 20 * time.Second, time.Minute}
	}
	type entry struct{ Owner struct{ Host string } }
	isLeft := func(e entry) bool { return !slices.Contains(busyHosts, e.Owner.Host) }
	var held, queued bool
	for _, pause := range pauses {
		time.Sleep(pause)
		var report struct {
			Locks []struct{ Holders, Waiters []entry }
		}
		p.expect(json.Unmarshal([]byte(p.must("c", 0, "inspect", "--json", "job", "db")), &report) == nil, "inspect prints no JSON")
		held, queued = false, false
		for _, lock := range report.Locks {
			held = held || slices.ContainsFunc(lock.Holders, isLeft)
			queued = queued || slices.ContainsFunc(lock.Waiters, isLeft)
		}
		if !held && !queued {
			return
		}
	}
	p.run("c", "inspect") // for the transcript
	p.expect(!held, "the lock stays held")
	p.expect(!queued, "a dead waiter stays")
}
