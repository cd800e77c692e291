package engine

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// deployment is a run that competes for a lock.
type deployment struct {
	name       string
	flag       string        // "replace", "supersede" or ""
	asks       time.Duration // since the beginning of the test
	needs      time.Duration
	cutFor     time.Duration // from the moment in which it asks
	late       time.Duration // until its first request arrives
	suspended  time.Duration // from one second after it has asked
	delay      time.Duration // of each request for the record
	maxWaiters int
}

// play returns how the run has ended.
func (d deployment) play(t *testing.T, server *memorytest.Server, pid int) string {
	time.Sleep(d.asks)
	s, link := connect(server)
	req := request(pid, backend.Run)
	req.Owner.Ordered = d.flag != ""
	req.Owner.Replaces = d.flag == "replace"
	link.delay = d.delay
	if d.cutFor > 0 {
		link.cut(d.cutFor)
	}
	attempt := ask(t, s, req, acquire.Options{MaxWaiters: d.maxWaiters})
	time.Sleep(d.late)
	if d.suspended > 0 {
		if _, err := attempt.Take(cancelAfter(t, time.Second)); err == nil {
			t.Errorf("%s has not waited", d.name)
		}
		time.Sleep(d.suspended)
	}
	taken, err := attempt.Take(t.Context())
	if _, ok := errors.AsType[*acquire.ReplacedError](err); ok {
		return "left"
	} else if err != nil {
		return err.Error()
	}
	defer Undo(taken)
	select {
	case <-time.After(d.needs):
		return "done"
	case <-taken[0].Context().Done():
		time.Sleep(4 * time.Second)
		return "stopped"
	}
}

func TestTheRunThatAskedLastWins(t *testing.T) {
	const s, long = time.Second, time.Minute
	for name, c := range map[string]struct {
		runs []deployment
		want []string // in the order in which they end
	}{
		"a burst": {
			[]deployment{{name: "v1", flag: "replace", needs: long}, {name: "v2", flag: "replace", asks: s}, {name: "v3", flag: "replace", asks: 2 * s}},
			[]string{"v2 left", "v1 stopped", "v3 done"},
		},
		"both find the lock unused": {
			[]deployment{{name: "v1", flag: "replace", needs: long}, {name: "v2", flag: "replace", asks: 1500 * time.Microsecond, needs: long}},
			[]string{"v1 stopped", "v2 done"},
		},
		"suspended while the newest runs": {
			[]deployment{
				{name: "v1", flag: "replace", needs: long}, {name: "v2", flag: "replace", asks: s, suspended: 20 * s},
				{name: "v3", flag: "replace", asks: 3 * s, needs: long},
			},
			[]string{"v1 stopped", "v2 left", "v3 done"},
		},
		"suspended until the newest has ended": {
			[]deployment{
				{name: "v1", flag: "replace", needs: long}, {name: "v2", flag: "replace", asks: s, suspended: long},
				{name: "v3", flag: "replace", asks: 3 * s},
			},
			[]string{"v1 stopped", "v3 done", "v2 left"},
		},
		"the newest is suspended": {
			[]deployment{
				{name: "v1", flag: "supersede", needs: 10 * s}, {name: "v2", flag: "supersede", asks: s},
				{name: "v3", flag: "supersede", asks: 2 * s, suspended: long},
			},
			[]string{"v2 left", "v1 done", "v3 done"},
		},
		"cut off before its first request": {
			[]deployment{{name: "v1", flag: "replace", cutFor: 20 * s}, {name: "v2", flag: "replace", asks: 3 * s, needs: long}},
			[]string{"v1 left", "v2 done"},
		},
		"a full queue": {
			[]deployment{
				{name: "v1", flag: "replace", needs: long, maxWaiters: 1}, {name: "backup", asks: s, needs: 100 * s},
				{name: "v2", flag: "replace", asks: 2 * s, maxWaiters: 1}, {name: "v3", flag: "replace", asks: 2*s + s/2, maxWaiters: 1},
			},
			[]string{"v2 left", "v1 stopped", "backup done", "v3 done"},
		},
		"supersede interrupts nobody": {
			[]deployment{
				{name: "v1", flag: "supersede", needs: long}, {name: "backup", asks: s, needs: s},
				{name: "v2", flag: "supersede", asks: 2 * s}, {name: "v3", flag: "supersede", asks: 3 * s, needs: s},
			},
			[]string{"v2 left", "v1 done", "backup done", "v3 done"},
		},
		"both flags share one order": {
			[]deployment{
				{name: "v1", flag: "supersede", needs: long}, {name: "v2", flag: "supersede", asks: s},
				{name: "v3", flag: "replace", asks: 2 * s}, {name: "v4", flag: "supersede", asks: 3 * s, needs: long},
			},
			[]string{"v2 left", "v3 left", "v1 stopped", "v4 done"},
		},
	} {
		virtualtime.Test(t, func(t *testing.T) {
			server, ends := &memorytest.Server{Latency: time.Millisecond}, make(chan string, len(c.runs))
			var all sync.WaitGroup
			for i, d := range c.runs {
				all.Go(func() { ends <- d.name + " " + d.play(t, server, i+1) })
			}
			all.Wait()
			var got []string
			for range c.runs {
				got = append(got, <-ends)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: %q, want %q", name, got, c.want)
			}
		})
	}
}

// However the requests of two new runs interleave, one of them deploys.
func TestOneOfTwoRunsWins(t *testing.T) {
	for gap := time.Duration(0); gap < 10*time.Millisecond; gap += 250 * time.Microsecond {
		for slow := range 2 {
			virtualtime.Test(t, func(t *testing.T) {
				server, ends := &memorytest.Server{Latency: time.Millisecond}, make([]string, 2)
				var all sync.WaitGroup
				for i := range ends {
					d := deployment{flag: "replace", asks: time.Duration(i) * gap, needs: time.Minute}
					if i == slow {
						d.delay = 3 * time.Millisecond
					}
					all.Go(func() { ends[i] = d.play(t, server, i+1) })
				}
				all.Wait()
				if !slices.Contains(ends, "done") {
					t.Errorf("%v apart, run %d is slow: %q", gap, slow+1, ends)
				}
			})
		}
	}
}

// Two runs ask during an outage, and then both find that nobody has ever used the lock.
func TestNewerRunWinsAnUnusedLockAfterAnOutage(t *testing.T) {
	for _, flag := range []string{"replace", "supersede"} {
		for gap := -10 * time.Millisecond; gap < 10*time.Millisecond; gap += 500 * time.Microsecond {
			virtualtime.Test(t, func(t *testing.T) {
				const outage, apart = 10 * time.Second, 4 * time.Second
				server := &memorytest.Server{Latency: time.Millisecond}
				var both sync.WaitGroup
				defer both.Wait()
				both.Go(func() { deployment{flag: flag, late: outage + gap, needs: time.Second}.play(t, server, 1) })
				newer := deployment{flag: flag, asks: apart, late: outage - apart, needs: time.Minute, delay: 3 * time.Millisecond}
				if end := newer.play(t, server, 2); end != "done" {
					t.Errorf("--%s, %v apart: the newer run has ended with %q", flag, gap, end)
				}
			})
		}
	}
}
