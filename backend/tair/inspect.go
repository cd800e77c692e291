package tair

import (
	"context"
	"errors"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
)

// Inspect returns the state of locks. Without names, it returns all listed locks.
func (b *Backend) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	return rediscommon.Inspect(ctx, names, b.node.Names, b.inspect)
}

// inspect reads locks in one round trip. If a key has the wrong type, it searches each half for that lock.
func (b *Backend) inspect(ctx context.Context, names []string) (list []backend.Status, err error) {
	locks := make([]keys, len(names))
	var commands [][]any
	for i, name := range names {
		if locks[i], err = b.keys(name); err != nil {
			return nil, err
		}
		commands = append(commands, view(locks[i])...)
	}
	replies, err := b.do(ctx, commands...)
	switch {
	case err == nil:
		perLock := len(commands) / len(locks)
		for i, k := range locks {
			list = append(list, statusOf(k, replies[i*perLock:]))
		}
		return list, nil
	case backend.Retryable(err) || !errors.Is(err, backend.ErrUnavailable):
		return nil, err
	case len(names) == 1:
		return []backend.Status{{Name: names[0], Err: err}}, nil
	}
	if list, err = b.inspect(ctx, names[:len(names)/2]); err != nil {
		return nil, err
	}
	rest, err := b.inspect(ctx, names[len(names)/2:])
	return append(list, rest...), err
}

func statusOf(k keys, replies []any) backend.Status {
	s, err := parse(k, replies)
	if err != nil {
		return backend.Status{Name: k.name, Err: err}
	}
	s.update()
	status := s.status(k.name)
	if len(s.value) > rediscommon.MaxToken {
		status.Problems = []string{rediscommon.LargeValue(k.lock)}
	}
	return status
}
