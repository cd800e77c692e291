package redlock

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// progress lets the timeouts of an operation see several servers as one, which answers whenever enough of them have. So the
// answers of a minority keep no operation alive.
type progress struct {
	ctx     context.Context
	servers []*server
	needed  int
	request retry.Request

	open     []*server        // those that haven't finished
	heard    map[*server]bool // those of them that have answered since the last report
	answered int              // how many servers work, and owe no more answers
}

func newProgress(ctx context.Context, servers []*server, needed int) *progress {
	return &progress{
		ctx: ctx, servers: servers, needed: needed, request: retry.Sent(ctx, pacemaker(servers, needed)),
		open: slices.Clone(servers), heard: map[*server]bool{},
	}
}

// pacemaker returns the address of the slowest among the n quickest servers. Those that have never answered come last.
func pacemaker(servers []*server, n int) string {
	times := map[*server]time.Duration{}
	for _, s := range servers {
		times[s] = cmp.Or(retry.Timeout(s.addr, 0), backend.MaxTTL)
	}
	return slices.SortedFunc(slices.Values(servers), func(a, b *server) int { return cmp.Compare(times[a], times[b]) })[n-1].addr
}

func (p *progress) hear(s *server) {
	if slices.Contains(p.open, s) && !p.heard[s] {
		p.heard[s] = true
		p.report()
	}
}

func (p *progress) finish(s *server, err error) {
	p.open = slices.DeleteFunc(p.open, func(other *server) bool { return other == s })
	delete(p.heard, s)
	if !backend.Retryable(err) {
		p.answered++
		p.report()
	}
}

// report restarts the timeouts if enough servers have answered.
func (p *progress) report() {
	if p.answered+len(p.heard) < p.needed {
		return
	}
	p.request.Progressed()
	p.request = retry.Sent(p.ctx, pacemaker(p.servers, p.needed))
	clear(p.heard)
}

// waitForMinority begins a wait for the remaining servers. It's longer than usual if the others need more than half a second
// for an answer.
func (p *progress) waitForMinority(usual time.Duration) <-chan time.Time {
	slowness := retry.Timeout(pacemaker(p.servers, p.needed), time.Second).Seconds()
	return p.wait(time.Duration(float64(usual) * slowness))
}

// waitForTiebreak begins a wait for the remaining servers, whose votes decide since the others disagree.
func (p *progress) waitForTiebreak() <-chan time.Time {
	wait := splitLimit
	for _, s := range p.servers {
		wait = retry.Timeout(s.addr, wait)
	}
	return p.wait(wait)
}

// wait is time.After for a wait that must not use up the timeouts of the operation.
func (p *progress) wait(d time.Duration) <-chan time.Time {
	retry.Allow(p.ctx, 2*d)
	return time.After(d)
}

// backOff waits for a random time after the nth collision with other clients. They are only separated by pauses that are
// as long as the answers take.
func (b *Backend) backOff(ctx context.Context, n int) error {
	addr := pacemaker(b.servers, b.majority())
	pause := rand.N(time.Duration(n) * max(splitPause, retry.Timeout(addr, 0)/2))
	defer retry.Sent(ctx, addr).Progressed()
	retry.Allow(ctx, pause+retry.ShortTimeout)
	return retry.Sleep(ctx, pause)
}
