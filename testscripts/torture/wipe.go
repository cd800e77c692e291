package torture

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dlock/dlock/backend"
)

// WipeFault calls wipe, which removes all data of the service, while one dlock holds the lock and two wait. All other
// contenders pause, since a newcomer cannot always tell a wiped service from a new one.
func WipeFault(wipe func()) Fault {
	return Fault{"wipe under waiters", 25 * time.Second, func(r *run, _ *rand.Rand) bool {
		r.gate.Lock()
		defer r.gate.Unlock()
		r.server.Lock()
		defer r.server.Unlock()
		var staged sync.WaitGroup
		defer staged.Wait()

		before := r.resource.Owner()
		holder := r.stage(&staged, 3*longest, time.Minute) // it notices the wipe later than the waiters
		defer holder.terminate()
		if !holder.runsUntil(func() bool { return r.resource.Owner() != before }) {
			return false
		}
		const waiters = 2
		for range waiters {
			waiter := r.stage(&staged, shortTTL, 10*time.Millisecond)
			if !holder.runsUntil(func() bool { return strings.Contains(waiter.said.String(), "waiting") }) {
				return false
			}
		}
		if !r.awaitQueue(holder, waiters) {
			return false
		}
		wipe()
		wiped := time.Now() // a lock that belongs to a connection may survive the wipe
		holder.runsUntil(func() bool { return time.Since(wiped) > longest })
		return true
	}}
}

// awaitQueue waits until the queue has n waiters, if the service has a queue. It returns false if the holder ends first.
// On Consul and etcd, dlock prints "waiting" just before it joins the queue. In between, a wipe looks like a release.
func (r *run) awaitQueue(holder *process, n int) bool {
	b := r.Service.Open(r.Service.URL)
	defer b.Close()
	return b.Limits().Unordered || holder.runsUntil(func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), r.Patience)
		defer cancel()
		list, err := b.Inspect(ctx, lockName)
		return err == nil && len(list) == 1 && len(list[0].Waiters) >= n
	})
}

// stage starts an exclusive run that no other fault hits.
func (r *run) stage(staged *sync.WaitGroup, ttl, work time.Duration) *process {
	args := []string{Program("dlock"), "-v", "-b", r.Service.URL, "run", "--ttl", ttl.String(), "-w", "60s", lockName}
	p := r.startProcess(r.Processes+r.Clients, args, &Choice{Mode: backend.Mode{Kind: backend.Exclusive}, Work: work, Flavour: "stubborn"})
	staged.Go(func() {
		if r.awaitProcess(p); p.ProcessState.ExitCode() == exitBusy {
			r.tally.stranded.Add(1)
		}
	})
	return p
}

const exitBusy = 75

// runsUntil waits for a condition. It returns false if the process ends first.
func (p *process) runsUntil(condition func() bool) bool {
	for ; p.runs(); time.Sleep(10 * time.Millisecond) {
		if condition() {
			return true
		}
	}
	return false
}

func (p *process) terminate() {
	if p.runs() {
		_ = p.Process.Signal(syscall.SIGTERM)
	}
}
