package zookeeper

import (
	"context"
	"errors"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

// serverClock returns the time of the server, as the times of a node that it creates, writes and deletes
// in one step.
func (b *Backend) serverClock(ctx context.Context, s *session) (*zk.Stat, error) {
	path := b.base() + "/" + clockNode
	results, err := lock{b: b, s: s}.multi(ctx,
		&zk.CreateRequest{Path: path, Acl: b.opts.acl()},
		&zk.SetDataRequest{Path: path, Version: anyVersion},
		&zk.DeleteRequest{Path: path, Version: anyVersion})
	if err != nil {
		return nil, err
	}
	return results[1].Stat, nil
}

// serverAhead returns by how many milliseconds the clock of the server is ahead of ours. If this user may not
// create nodes, it returns 0: then only the shown times are wrong.
func (b *Backend) serverAhead(ctx context.Context, s *session) (int64, error) {
	stat, err := b.serverClock(ctx, s)
	if is(err, zk.ErrNoNode) || errors.Is(err, backend.ErrDenied) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return stat.Mtime - time.Now().UnixMilli(), nil
}

// serverTime returns milliseconds on the clock of the server as a time of package record.
func serverTime(millis int64) record.Time { return record.Time(0).Add(backend.Millis(millis)) }
