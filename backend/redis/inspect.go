package redis

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
)

// Inspect returns the state of locks. Without names it uses the index, which lists the locks of the last month.
// A cluster has no index, so Inspect searches all its masters.
func (b *Backend) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	return rediscommon.Inspect(ctx, names, b.names, func(ctx context.Context, some []string) ([]backend.Status, error) {
		list, err := b.inspect(ctx, some)
		for _, s := range list {
			if len(names) > 0 && s.Err != nil && !unreadable(s.Err) {
				return nil, s.Err
			}
		}
		return list, err
	})
}

// inspect reads locks in one round trip. It returns an error if the server does not work. Other errors belong to one lock,
// and are in its status.
func (b *Backend) inspect(ctx context.Context, names []string) (list []backend.Status, err error) {
	locks := make([]lockKeys, len(names))
	for i, name := range names {
		if locks[i], err = b.keys(name, ""); err != nil {
			return nil, err
		}
	}
	cmds, err := call(ctx, b, func(ctx context.Context, client redis.UniversalClient) ([]*redis.Cmd, error) {
		return evalEach(ctx, client, inspectScript, locks)
	})
	if err != nil {
		return nil, err
	}
	for i, c := range cmds {
		s := backend.Status{Name: names[i]}
		if err := rediscommon.NameCommand(inspectScript().Hash(), c.Err()); err != nil {
			s.Err = b.translate(err)
			if backend.Retryable(s.Err) && !strings.Contains(rediscommon.OwnWords(err), "user_script") {
				return nil, s.Err
			}
		} else if raw, err := parse(c.Val()); err != nil {
			s.Err = err
		} else {
			s = status(names[i], locks[i][keyLock], decodeInspect(raw))
		}
		list = append(list, s)
	}
	return list, nil
}

// unreadable reports whether the server works, but the keys of a lock hold something else.
func unreadable(err error) bool {
	return errors.Is(err, backend.ErrUnavailable) && !errors.Is(err, backend.ErrDenied)
}

func status(name, key string, r inspectResult) backend.Status {
	s := backend.Status{
		Name: name, Fence: r.fence, Last: r.last, Holders: holdersOf(r.leases, r.now), Waiters: r.waiters, Problems: problemsOf(r.leases, key),
	}
	if r.period.Text != nil {
		s.Period = new(r.period)
	}
	for i := range s.Waiters {
		s.Waiters[i].Alive = r.waitersAlive
	}
	if r.size > rediscommon.MaxToken {
		s.Problems = []string{rediscommon.LargeValue(key)}
	}
	slices.SortStableFunc(s.Holders, func(a, b backend.Holder) int { return cmp.Compare(b.Held, a.Held) })
	return s
}

// names returns the names of the locks in the namespace, sorted.
func (b *Backend) names(ctx context.Context) ([]string, error) {
	found, err := call(ctx, b, func(ctx context.Context, client redis.UniversalClient) ([]string, error) {
		if c, ok := client.(*redis.ClusterClient); ok {
			return fromMasters(ctx, c, b.scan)
		}
		if b.opts.noIndex {
			return b.scan(ctx, client.(*redis.Client))
		}
		return client.ZRange(ctx, b.index, 0, -1).Result()
	})
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(name string) bool {
		_, _, err := b.lockAndBase(name)
		return err != nil
	})
	slices.Sort(found)
	return slices.Compact(found), nil
}

// scanCount is roughly how many keys one SCAN looks at.
const scanCount = 1000

// scan searches one server for locks.
func (b *Backend) scan(ctx context.Context, node *redis.Client) (names []string, err error) {
	keys := node.ScanType(ctx, 0, b.statePattern(), scanCount, "hash").Iterator()
	for key := range keys.Vals(ctx) {
		if name, ok := b.nameOf(key); ok {
			names = append(names, name)
		}
	}
	return names, keys.Err()
}
