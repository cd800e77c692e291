//go:build full

package torture_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

const (
	restarts      = 6 // of each server
	leaseOfLong   = 2 * time.Second
	spareMemory   = 8 << 10 // kB that a dlock may need more at the end than at the beginning
	spareFiles    = 4
	settlingShare = 10 // a new dlock is measured after a tenth of the time between two restarts
)

// TestLongRun lets one command run under a lock of each service for LONG_RUN, 20 seconds by default. It kills each server six
// times, and starts it again at once. Nothing else may stop the command, except that the whole machine stood still. dlock must
// not need more and more memory or files.
func TestLongRun(t *testing.T) {
	duration, err := time.ParseDuration(os.Getenv("LONG_RUN"))
	if err != nil {
		duration = 20 * time.Second
	}
	machine := new(pulse)
	go machine.beat()
	for _, s := range chosen(t, allServices) {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			service, _ := s.start(t)
			r := &longRun{jobs: newJobs(t, leaseOfLong), url: service.URL, machine: machine}
			r.begin()
			for i := range restarts + 1 {
				r.watch(duration / (restarts + 1))
				if service.Server != nil && i < restarts {
					service.Server.Kill()
					service.Server.Restart()
					r.survive()
				}
			}
			t.Logf("%s: %v, stopped by %d of %d restarts and %d pauses of the machine, needed %s",
				s.name, duration, r.stopped, r.outages, r.pauses, strings.Join(r.usage, ", "))
		})
	}
}

// longRun is a command that runs until an outage stops it. Then it starts again.
type longRun struct {
	jobs
	url              string
	job              *job
	first            usage    // of this job
	usage            []string // at the end of each period
	outages, stopped int
	machine          *pulse
	pauses           int // of the machine, that stopped the command
}

// pulse notices when no process of this machine runs for a time, for example because a virtual machine is suspended.
type pulse struct{ paused atomic.Int64 } // the end of the last pause, as a boottime.Instant

func (p *pulse) beat() {
	for last := boottime.Now(); ; {
		time.Sleep(leaseOfLong / 20)
		now := boottime.Now()
		if now.Sub(last) > leaseOfLong/6 { // a longer pause may stop a command on ZooKeeper
			p.paused.Store(int64(now))
		}
		last = now
	}
}

// justPaused reports whether a pause has ended so recently that it may have stopped a command now.
func (p *pulse) justPaused() bool {
	time.Sleep(leaseOfLong / 10) // for the next beat
	return boottime.Now().Sub(boottime.Instant(p.paused.Load())) < 5*leaseOfLong
}

func (r *longRun) begin() {
	r.t.Helper()
	r.first = usage{}
	r.job = r.start(r.url, 0, sayStarted+"; sleep 1000000 & wait")
	r.job.await(started)
}

// watch lets the job run for d, and compares what it needs at the beginning and at the end.
func (r *longRun) watch(d time.Duration) {
	r.t.Helper()
	for _, wait := range []time.Duration{d / settlingShare, d - d/settlingShare} {
		for end := time.After(wait); end != nil; {
			select {
			case <-r.job.ended:
				if !r.machine.justPaused() {
					r.t.Fatalf("the command was stopped without a cause: %v", r.job)
				}
				r.pauses++
				r.begin()
			case <-end:
				end = nil
			}
		}
		if r.first.memory == 0 {
			r.first = usageOf(r.t, r.job.Process.Pid)
		}
	}
	last := usageOf(r.t, r.job.Process.Pid)
	r.usage = append(r.usage, last.String())
	if last.memory > r.first.memory+spareMemory || last.files > r.first.files+spareFiles {
		r.t.Errorf("dlock needed %v at first, and now %v", r.first, last)
	}
}

// survive waits until an outage has stopped the command, or cannot do so any more.
func (r *longRun) survive() {
	r.t.Helper()
	r.outages++
	select {
	case <-r.job.ended:
		r.stopped++
		r.begin()
	case <-time.After(2 * leaseOfLong):
	}
}

// usage is what a dlock and its guard process need.
type usage struct{ memory, files int } // memory in kB

func (u usage) String() string { return fmt.Sprintf("%d MB and %d files", u.memory>>10, u.files) }

func usageOf(t *testing.T, pid int) (sum usage) {
	t.Helper()
	list, err := proc.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range list {
		dir := "/proc/" + strconv.Itoa(p.PID)
		name, _ := os.ReadFile(dir + "/cmdline")
		if p.PID != pid && (p.PPID != pid || !strings.HasPrefix(string(name), "lock-guard")) {
			continue
		}
		status, _ := os.ReadFile(dir + "/status")
		_, line, _ := strings.Cut(string(status), "VmRSS:")
		memory := 0
		_, _ = fmt.Sscan(line, &memory)
		files, _ := os.ReadDir(dir + "/fd")
		sum.memory += memory
		sum.files += len(files)
	}
	return sum
}
