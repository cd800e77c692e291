package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/redis"
)

// views asks a server about several locks, and returns one answer for each.
func (s *server) views(ctx context.Context, keys []string) (redis.Reply, error) {
	reply, err := s.run(ctx, keys, "view")
	return reply.List(1), err
}

// view asks a server for the state of one lock.
func (s *server) view(ctx context.Context, keys []string) (state, error) {
	list, err := s.views(ctx, keys[:keyIndex])
	if err == nil {
		err = s.refusal(keys[keyLock], list.List(0))
	}
	return decodeLock(list.List(0)).state, err
}

// Inspect returns the state of locks as a majority of the servers knows it. Without names, it returns
// all listed locks.
func (b *Backend) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	late := reportLimit
	return rediscommon.Inspect(ctx, names, b.names, func(ctx context.Context, some []string) ([]backend.Status, error) {
		list, err := b.inspect(ctx, some, late)
		if err == nil && list[0].ServiceProblem != "" { // a silent server must not delay each batch
			late = lateLimit
		}
		return list, err
	})
}

// names returns the sorted names of the locks that any server remembers.
func (b *Backend) names(ctx context.Context) ([]string, error) {
	known, err := agreed(b, ask(ctx, b, reportLimit, func(ctx context.Context, s *server) ([]string, error) {
		return s.Names(ctx)
	}))
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(known...)))), err
}

func (b *Backend) inspect(ctx context.Context, names []string, late time.Duration) (list []backend.Status, err error) {
	var keys []string
	for _, name := range names {
		c, err := b.client(name, claim{})
		if err != nil {
			return nil, err
		}
		keys = append(keys, c.keys[:keyIndex]...)
	}
	answers := ask(ctx, b, late, func(ctx context.Context, s *server) (redis.Reply, error) {
		return s.views(ctx, keys)
	})
	if _, err := agreed(b, answers); err != nil {
		return nil, err
	}
	problem := b.problem(answers)
	for i, name := range names {
		var views []answer[redis.Reply]
		for _, a := range answers {
			if a.value = a.value.List(i); a.err == nil {
				a.err = a.refusal(keys[i*keyIndex], a.value)
			}
			views = append(views, a)
		}
		s := b.status(name, keys[i*keyIndex], views)
		if problem != "" {
			s.Problems = append(s.Problems, problem)
			s.ServiceProblem = problem
		}
		list = append(list, s)
	}
	return list, nil
}

// problem returns one line about the servers that failed, if there are any.
func (b *Backend) problem(answers []answer[redis.Reply]) string {
	var errs []string
	for _, a := range answers {
		if a.err != nil {
			errs = append(errs, a.err.Error())
		}
	}
	if errs == nil {
		return ""
	}
	return fmt.Sprintf("%d of the %d servers do not work: %s", len(errs), len(b.servers), strings.Join(errs, "; "))
}

// status combines the answers of all servers about one lock.
func (b *Backend) status(name, key string, views []answer[redis.Reply]) backend.Status {
	_, err := agreed(b, views)
	s := backend.Status{Name: name, Err: err}
	if i := slices.IndexFunc(views, func(a answer[redis.Reply]) bool { return errors.Is(a.err, backend.ErrNewerFormat) }); i >= 0 {
		s.Err = views[i].err
	}
	if s.Err != nil {
		return s
	}
	var states []state
	var periods []period
	var shown []answer[period]
	for _, v := range views {
		if v.err != nil {
			continue
		}
		one := decodeLock(v.value)
		states = append(states, one.state)
		periods = append(periods, one.period)
		shown = append(shown, answer[period]{server: v.server, value: one.period})
		if one.state.size > rediscommon.MaxToken {
			s.Problems = []string{rediscommon.LargeValue(key)}
		}
	}
	running := ""
	if s.Holders = holdersOf(b.holders(states)); len(s.Holders) > 0 {
		running = s.Holders[0].Token
	}
	s.Fence, s.Last = b.lastFence(states, len(s.Holders) > 0), lastRun(states, running)
	if p := latestPeriod(periods); p.Text != nil {
		p.Keep = b.repairFor(name, shown)
		s.Period = &p
	}
	return s
}

// holders returns the holders of the lock. The servers that did not answer may know them too.
func (b *Backend) holders(states []state) []lease {
	silent := len(b.servers) - len(states)
	return elected(states, b.majority()-silent)
}

// lastFence returns the last fencing token. In format 1, a minority may have counted further than the holders.
func (b *Backend) lastFence(states []state, held bool) uint64 {
	var fences []uint64
	for _, s := range states {
		fences = append(fences, s.fence)
	}
	slices.Sort(fences)
	if !held {
		return fences[len(fences)-1]
	}
	reached := fences[len(b.servers)-b.majority()] // by a majority, if the silent servers belong to it
	return max(reached, latest(states).Fence)
}
