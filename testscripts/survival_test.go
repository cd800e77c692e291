//go:build linux && full

package testscripts

import (
	"bufio"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	golock "github.com/dlock/dlock/lock"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/tairtest"
)

var measureSurvival = flag.Bool("survival", false, "TestOutageAndCrash measures the table of docs/development/performance.md, which needs a quiet machine")

// The defaults of dlock run.
const (
	survivalTTL   = 30 * time.Second
	survivalGrace = 5 * time.Second
)

// outageKind is a way in which a server fails.
type outageKind string

const (
	refusedOutage outageKind = "refused"
	silentOutage  outageKind = "silent" // the old connections stay open afterwards, and are never answered
)

// failoverPath leads from an endpoint through a host that can fail to a server.
type failoverPath struct {
	endpoint, host *relay.Relay
	server         string
}

func (p failoverPath) fail(kind outageKind) {
	switch kind {
	case refusedOutage:
		p.endpoint.Refuse()
	case silentOutage:
		p.host.Hole()
	}
}

// restore leads new connections past the host.
func (p failoverPath) restore() {
	p.endpoint.Route(p.server)
	p.endpoint.Pass()
}

// TestOutageAndCrash checks on each service that a job survives the outage that dlock promises, in the worst phase of its
// renewals. With -survival, it finds the longest such outage, and the time from kill -9 to the next holder.
// "make speed-outage" prints that table.
func TestOutageAndCrash(t *testing.T) {
	rows := make([]string, len(backends))
	var all sync.WaitGroup
	for i, service := range backends {
		if !service.lease && !*measureSurvival {
			continue
		}
		all.Go(func() {
			t.Run(service.name, func(t *testing.T) {
				s := &survival{t: t, url: service.start(t)(t.TempDir(), 1)}
				rows[i] = s.measure(service.name, service.lease)
			})
		})
	}
	all.Wait()
	if *measureSurvival {
		fmt.Printf("\n| service | program | promised, s | refused, s | silent, s | after kill -9, s |\n| --- | --- | --: | --: | --: | --: |\n%s\n", strings.Join(rows, ""))
	}
}

// TestOutageAndCrashOnAnImitation is TestOutageAndCrash for Tair.
func TestOutageAndCrashOnAnImitation(t *testing.T) {
	t.Run("tair", func(t *testing.T) { (&survival{t: t, url: "tair://" + tairtest.Start(t).Addr()}).report("tair") })
}

// report measures a service that the table of backends lacks.
func (s *survival) report(service string) {
	if row := s.measure(service, true); *measureSurvival {
		fmt.Print(row)
	}
}

// survival measures one service.
type survival struct {
	t       *testing.T
	url     string
	names   atomic.Int32
	program string // the dlock that is being measured

	// reroute returns the URL that reaches each server at the address that via returns. It is nil if url has the addresses.
	reroute func(via func(server string) string) string
}

// measure returns the rows of this service.
func (s *survival) measure(service string, hasLease bool) string {
	rows := fmt.Sprintf("| %s | dlock run %s |\n", service, s.measureProgram(filepath.Join(binDir, "dlock"), hasLease))
	if *speedAgainst != "" {
		rows += fmt.Sprintf("| %s | other dlock run %s |\n", service, s.measureProgram(*speedAgainst, hasLease))
	}
	if name, rival := s.rival(service); rival != nil && *measureSurvival {
		rows += fmt.Sprintf("| %s | %s | | | | %.2f |\n", service, name, s.medianAfterKill(rival).Seconds())
	}
	return rows
}

// measureProgram returns the figures of one dlock.
func (s *survival) measureProgram(program string, hasLease bool) string {
	s.program = program
	outages := "| | |"
	if hasLease {
		outages = s.outages()
	}
	var afterKill time.Duration
	if *measureSurvival { // after the outages, whose many jobs load the machine
		afterKill = s.medianAfterKill(s.run(s.url))
	}
	return fmt.Sprintf("%s | %.2f", outages, afterKill.Seconds())
}

// rival returns the service's own tool, or nil.
func (s *survival) rival(service string) (string, wrapper) {
	switch addr := serverAddress.FindString(s.url); service {
	case "consul":
		return "consul lock", wrapper{consultest.Program(s.t), "lock", "-http-addr", addr, "-shell=false", "rival"}
	case "etcd":
		return "etcdctl lock", wrapper{"etcdctl", "--endpoints", addr, "lock", "rival", "--"}
	}
	return "", nil
}

// run returns a dlock run with a new lock.
func (s *survival) run(url string) wrapper {
	return wrapper{s.program, "run", "-b", url, fmt.Sprint("j", s.names.Add(1)), "--"}
}

func (s *survival) medianAfterKill(w wrapper) time.Duration {
	times := make([]time.Duration, 5)
	for i := range times {
		times[i] = s.afterKill(w)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// afterKill returns the time from kill -9 of a holder to the start of its waiter's command.
func (s *survival) afterKill(w wrapper) time.Duration {
	holder := s.start(w)
	defer holder.end()
	s.awaitStart(holder)
	waiter := s.start(w)
	defer waiter.end()
	time.Sleep(10 * time.Second) // the rivals do not say when they have joined the queue
	killed := time.Now()
	_ = holder.cmd.Process.Kill()
	return s.awaitStart(waiter).Sub(killed)
}

// outages returns the columns with the promised outage, and with the longest ones that jobs survive.
func (s *survival) outages() string {
	b, err := golock.Open(s.url)
	if err != nil {
		s.t.Fatal(err)
	}
	defer b.Close()
	promised := b.Limits().Survives(survivalTTL, survivalGrace)
	phase, stoppedAfter := s.worstPhase(b.Limits().Pace(survivalTTL))
	lengths := []time.Duration{promised}
	for d := promised.Truncate(time.Second) + time.Second; *measureSurvival && d < stoppedAfter; d += time.Second {
		lengths = append(lengths, d)
	}
	kinds := []outageKind{refusedOutage, silentOutage}
	longest := inParallel(kinds, func(kind outageKind) string {
		stops := inParallel(lengths, func(d time.Duration) time.Duration {
			// A slow start can move the outage past the renewal, into the best phase.
			phases := []time.Duration{phase, phase - 400*time.Millisecond}
			return slices.Max(inParallel(phases, func(age time.Duration) time.Duration { return s.endure(kind, age, d) }))
		})
		switch first := slices.IndexFunc(stops, func(after time.Duration) bool { return after > 0 }); first {
		case 0:
			s.t.Errorf("a %s outage of %v, %v after the start, stopped the job after %v", kind, promised, phase, stops[0])
			return "less"
		case -1:
			return fmt.Sprint(lengths[len(lengths)-1].Seconds())
		default:
			return fmt.Sprint(lengths[first-1].Seconds())
		}
	})
	return fmt.Sprintf("| %v | %s", promised.Seconds(), strings.Join(longest, " | "))
}

// worstPhase returns the age of a job at which an endless outage stops it soonest, and how soon that is.
func (s *survival) worstPhase(pace time.Duration) (phase, stoppedAfter time.Duration) {
	const settled = 10 * time.Second // the first renewals have a pace of their own
	var phases []time.Duration
	for step := range time.Duration(10) {
		phases = append(phases, settled+(step+1)*pace/10-200*time.Millisecond)
	}
	stops := inParallel(phases, func(phase time.Duration) time.Duration { return s.endure(refusedOutage, phase, survivalTTL) })
	stoppedAfter = slices.Min(stops)
	if stoppedAfter == 0 {
		s.t.Errorf("a job outlived its lease: stopped after %v", stops)
	}
	return phases[slices.Index(stops, stoppedAfter)], stoppedAfter
}

// endure starts a job, and an outage when the job has this age. It returns how long after that the job was stopped, or 0.
func (s *survival) endure(kind outageKind, age, length time.Duration) time.Duration {
	var paths []failoverPath
	url := s.rerouted(func(server string) string {
		host := relay.New(s.t, server)
		endpoint := relay.New(s.t, host.Addr())
		paths = append(paths, failoverPath{endpoint, host, server})
		return endpoint.Addr()
	})
	job := s.start(s.run(url))
	defer job.end()
	time.Sleep(time.Until(s.awaitStart(job).Add(age)))
	began := time.Now()
	for _, p := range paths {
		p.fail(kind)
	}
	for _, watch := range []time.Duration{length, survivalTTL} {
		select {
		case <-job.lines:
			return time.Since(began)
		case <-time.After(time.Until(began.Add(watch))):
		}
		for _, p := range paths {
			p.restore()
		}
	}
	return 0
}

func (s *survival) rerouted(via func(server string) string) string {
	if s.reroute != nil {
		return s.reroute(via)
	}
	return serverAddress.ReplaceAllStringFunc(s.url, via)
}

// watchedJob is a command that prints a line when it starts, and one when it gets SIGTERM.
type watchedJob struct {
	cmd   *exec.Cmd
	lines chan time.Time // when each came; closed at the end of the output
}

func (s *survival) start(w wrapper) watchedJob {
	job := watchedJob{w.command("sh", "-c", `trap 'echo; exit' TERM; echo; sleep 600 & wait`), make(chan time.Time, 3)}
	job.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := job.cmd.StdoutPipe()
	if err == nil {
		err = job.cmd.Start()
	}
	if err != nil {
		s.t.Error(err)
		return watchedJob{}
	}
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			job.lines <- time.Now()
		}
		close(job.lines)
	}()
	return job
}

func (s *survival) awaitStart(job watchedJob) time.Time {
	select {
	case started, ok := <-job.lines:
		if ok {
			return started
		}
	case <-time.After(2 * time.Minute):
	}
	s.t.Errorf("the command has not started: %v", job.cmd)
	return time.Now()
}

// end kills the wrapper, and what it has left in its process group.
func (j watchedJob) end() {
	if j.cmd != nil {
		_ = syscall.Kill(-j.cmd.Process.Pid, syscall.SIGKILL)
		_ = j.cmd.Wait() // it was killed
	}
}

// inParallel returns the results of f for all inputs.
func inParallel[In, Out any](inputs []In, f func(In) Out) []Out {
	results := make([]Out, len(inputs))
	var all sync.WaitGroup
	for i, in := range inputs {
		all.Go(func() { results[i] = f(in) })
		time.Sleep(200 * time.Millisecond) // many starts at once would delay each other
	}
	all.Wait()
	return results
}
