package etcd

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
)

const (
	batchSize       = 64 // locks in one transaction. Each needs two operations, and etcd allows 128
	parallelBatches = 4
	pageSize        = 10_000 // keys in one answer
)

// Inspect returns the state of locks. Without names, it returns all listed locks.
func (b *Backend) Inspect(ctx context.Context, names ...string) (_ []backend.Status, err error) {
	in := queued.Inspection{Names: names, All: len(names) == 0, Size: batchSize, Parallel: parallelBatches, Read: b.inspect}
	if in.All {
		if in.Names, err = b.names(ctx); err != nil {
			return nil, err
		}
	}
	return in.Run(ctx)
}

// inspect reads several locks in one transaction.
func (b *Backend) inspect(ctx context.Context, names []string) (list []backend.Status, err error) {
	var t txn
	locks := make([]keys, len(names))
	for i, name := range names {
		if locks[i], err = b.keys(name); err != nil {
			return nil, err
		}
		t.Success = append(t.Success, locks[i].all()...)
	}
	r, err := b.txn(ctx, t)
	if err != nil {
		return nil, err
	}
	for i, k := range locks {
		s := newState(k, result{pairs: slices.Concat(r.parts[2*i], r.parts[2*i+1])})
		st := backend.Status{Name: k.name, Err: s.newer}
		if s.newer == nil {
			st = b.status(ctx, s, backend.Detached, backend.Run)
		}
		if period, _, err := decodePeriod(s.period, b.clock.Now()); err != nil {
			st.Problems = append(st.Problems, err.Error())
		} else if period.Text != nil {
			st.Period = &period
		}
		list = append(list, st)
	}
	return list, nil
}

// load reads the lock with this name.
func (b *Backend) load(ctx context.Context, name string) (*state, error) {
	k, err := b.keys(name)
	if err != nil {
		return nil, err
	}
	return b.read(ctx, k)
}

// status returns the state of a lock, and asks for the rest of the leases of these kinds of holders.
func (b *Backend) status(ctx context.Context, s *state, kinds ...backend.OwnerKind) backend.Status {
	st := s.status(b.clock.Now())
	for i, e := range s.holders() {
		if !slices.Contains(kinds, e.Owner.Kind) {
			continue
		}
		if l, err := b.timeToLive(ctx, e.lease); err == nil || errors.Is(err, errLease) {
			st.Holders[i].Left = max(time.Millisecond, l.ttl)
			st.Holders[i].TTL = e.TTL
		}
	}
	return st
}

// names returns the names of all locks with a key, sorted.
func (b *Backend) names(ctx context.Context) ([]string, error) {
	dir := b.opts.directory()
	names := map[string]bool{}
	for _, dir := range []string{queued.Join(dir, ""), dir + runsSuffix + "/"} {
		for rest, more := below(dir), true; more; {
			r, err := b.txn(ctx, txn{Success: []object{{"request_range": rest.with(object{"keys_only": true, "limit": pageSize})}}})
			if err != nil {
				return nil, err
			}
			for _, p := range r.pairs {
				level, id, found := strings.Cut(strings.TrimPrefix(string(p.Key), dir), "/")
				if name, ok := decode(level); found && ok && !strings.Contains(id, "/") {
					names[name] = true
				}
			}
			if more = len(r.pairs) == pageSize; more {
				rest.key = string(r.pairs[pageSize-1].Key) + "\x00"
			}
		}
	}
	return slices.Sorted(maps.Keys(names)), nil
}
