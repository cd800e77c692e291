package rediscommon

import (
	"context"
	"slices"

	"github.com/dlock/dlock/backend"
)

// Batch is the number of locks in one round trip.
const Batch = 200

// Inspect implements backend.Backend.Inspect with a function that reads several locks at once. Without names, it returns
// the listed locks among those that known returns.
func Inspect(ctx context.Context, names []string, known func(context.Context) ([]string, error),
	read func(context.Context, []string) ([]backend.Status, error),
) (_ []backend.Status, err error) {
	all := len(names) == 0
	if all {
		if names, err = known(ctx); err != nil {
			return nil, err
		}
	}
	list := make([]backend.Status, 0, len(names))
	for some := range slices.Chunk(names, Batch) {
		statuses, err := read(ctx, some)
		if err != nil {
			return nil, err
		}
		list = append(list, statuses...)
	}
	return slices.DeleteFunc(list, func(s backend.Status) bool { return all && !s.Listed() }), nil
}
