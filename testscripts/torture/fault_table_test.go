//go:build full

package torture_test

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/testscripts/torture"
)

const (
	batchSize = 50              // locks that suffer a fault at the same time
	faultTTL  = 5 * time.Second // long enough for renewals on a busy machine

	// stubborn is a command that only SIGKILL ends. One of its processes leaves the session and clears its environment.
	// It writes their PIDs into the file of the witness.
	stubborn = "trap '' TERM; echo $$ >&9; sleep 1000 & echo $! >&9; env -i setsid sleep 1000 & echo $! >&9; " + sayStarted + "; wait"
)

// TestFaultTable kills many dlocks, and lets the server hang for many others. Each time, the command must be dead before
// the next holder starts its command. The variable FAULTS says how many faults of each kind every service gets.
func TestFaultTable(t *testing.T) {
	n, services := faultCount(), chosen(t, allServices)
	rows := make([]string, len(services))
	t.Cleanup(func() {
		t.Logf("\n| service | killed dlocks | hangs of the server | a process was left |\n| --- | --- | --- | --- |\n%s", strings.Join(rows, ""))
	})
	for i, s := range services {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			r := newFaultRun(t, s)
			kills, hangs := r.repeat(n, killAll), 0
			if r.service.Server != nil {
				hangs = r.repeat(n, r.hang)
			}
			r.wantNoOverlap()
			rows[i] = fmt.Sprintf("| %s | %d | %d | %d |\n", s.name, kills, hangs, len(r.overlaps))
			t.Log(rows[i])
		})
	}
}

func faultCount() int {
	if n, err := strconv.Atoi(os.Getenv("FAULTS")); err == nil {
		return n
	}
	return 10
}

// TestFaultTableGuard leaves the command to the guard when the lease is about to end. The guard knows no lock service, so
// one is enough.
func TestFaultTableGuard(t *testing.T) {
	t.Parallel()
	r := newFaultRun(t, entry{"redis", redisService})
	suspend := func(holders []*job) {
		for _, j := range holders {
			_ = j.Process.Signal(syscall.SIGSTOP)
		}
	}
	suspended := r.repeat(faultCount(), suspend)
	t.Logf("%d dlocks were suspended: %d overlaps", suspended, len(r.overlaps))
	killed := r.repeat(faultCount(), func(holders []*job) {
		suspend(holders)
		time.Sleep(faultTTL * 2 / 3) // the first leases end now
		killAll(holders)
	})
	t.Logf("%d dlocks were killed near the end of their leases", killed)
	r.wantNoOverlap()
}

// TestFaultTableControl shows that TestFaultTable notices a command that outlives its lock.
func TestFaultTableControl(t *testing.T) {
	r := newFaultRun(t, entry{"redis", redisService})
	r.holderFlags = []string{"--on-lost", "warn"}
	if hangs := r.repeat(5, r.hang); len(r.overlaps) < hangs {
		t.Errorf("noticed %d of %d overlaps", len(r.overlaps), hangs)
	}
}

// faultRun causes the faults for one service.
type faultRun struct {
	jobs
	service     torture.Service
	holderFlags []string
	locks       int // used so far. Each fault gets a new lock
	overlaps    []string
}

func newFaultRun(t *testing.T, e entry) *faultRun {
	service, _ := e.start(t)
	return &faultRun{jobs: newJobs(t, faultTTL), service: service}
}

func (r *faultRun) wantNoOverlap() {
	for _, overlap := range r.overlaps {
		r.t.Errorf("two commands at once: %s", overlap)
	}
}

// repeat causes a fault until it has hit n holders, and returns their number.
func (r *faultRun) repeat(n int, fault func(holders []*job)) (total int) {
	for total < n && !r.t.Failed() {
		hits := r.batch(min(n-total, batchSize), fault)
		if hits == 0 {
			r.t.Error("all dlocks of a batch lost their locks without a fault")
		}
		total += hits
	}
	return total
}

// batch gives n locks a holder and a waiter each, causes the fault, and waits until the waiters have had the locks. On a
// busy machine, a dlock may lose its lock without a fault. So batch counts only the locks whose holder still ran at
// the time of the fault, and whose waiter has started its command.
func (r *faultRun) batch(n int, fault func(holders []*job)) (hits int) {
	relayed := r.service.Ways[len(r.service.Ways)-1]
	var holders, waiters []*job
	for range n {
		r.locks++
		holder := r.start(relayed, r.locks, stubborn, r.holderFlags...)
		holder.await(started)
		waiter := r.start(r.service.URL, r.locks, sayStarted)
		waiter.await(waiting)
		holders, waiters = append(holders, holder), append(waiters, waiter)
	}
	running := slices.DeleteFunc(slices.Clone(holders), (*job).hasEnded)
	fault(holders)
	survivors := time.AfterFunc(6*faultTTL, func() { killAll(holders) }) // they may keep their locks through a failover
	defer survivors.Stop()
	for i, waiter := range waiters {
		<-waiter.ended
		if code := waiter.ProcessState.ExitCode(); code != 0 && code != exitLost {
			r.t.Errorf("a waiter did not get its lock: %v", waiter)
		}
		if waiter.said(overlap) {
			r.overlaps = append(r.overlaps, fmt.Sprintf("holder %v\nwaiter %v", holders[i], waiter))
		}
		if waiter.said(started) && slices.Contains(running, holders[i]) {
			hits++
		}
	}
	killAll(holders)
	for _, relay := range r.service.Relays {
		relay.Pass()
	}
	return hits
}

// hang suspends the server. The server resumes before the first lease ends, but the holders never get an answer again.
// So each waiter gets its lock at the earliest possible moment. Without relays, the server hangs for a whole TTL.
func (r *faultRun) hang([]*job) {
	d := faultTTL
	for _, relay := range r.service.Relays {
		relay.Hole()
		d = faultTTL / 5
	}
	r.service.Server.Stop()
	time.Sleep(d)
	r.service.Server.Cont()
}

func killAll(list []*job) {
	for _, j := range list {
		j.kill()
	}
}
