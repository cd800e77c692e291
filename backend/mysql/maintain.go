package mysql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

const (
	// A row that nobody has used for this long is deleted, with its last run. So it is longer than
	// a year.
	sweepAge   = 400 * 24 * time.Hour
	sweepBatch = 100 // rows at a time
)

// maintain warns of a server that makes locks weaker, and deletes old rows.
func (b *Backend) maintain() {
	ctx, cancel := retry.WithTimeout(context.Background(), retry.LongTimeout)
	defer cancel()
	// If this fails, another process does it.
	_ = b.with(ctx, func(ctx context.Context, s *session) error {
		v, err := s.variables(ctx, "SESSION")
		if err != nil {
			return err
		}
		switch {
		case v.cluster() != "":
			b.opts.Warn(b.opts.address() + " is a node of " + v.cluster() + ", and other nodes do not see its named locks. Let all dlocks use the same node")
		case !s.direct:
			b.opts.Warn(fmt.Sprintf(sharedByProxy, b.opts.address()))
		}
		return s.sweep(ctx)
	})
}

// sweep deletes old rows of free locks. It finds them without locks, and deletes each one only if it
// has not changed. A new row starts with a larger fencing token, which is the time in microseconds.
// Periods stay until they're forgotten, so that the check keeps reporting a job that has stopped.
func (s *session) sweep(ctx context.Context) error {
	old := fmt.Sprintf("%s - INTERVAL %d SECOND", now, int(sweepAge.Seconds()))
	decodeID := func(v values) lockID { return lockID{ns: v.text(0), name: v.text(1)} }
	ids, err := queryRows(ctx, s, decodeID, "SELECT ns, name FROM "+table+" WHERE version < "+nowMicro+" AND updated_at < "+old+
		" AND (token = '' OR expires < "+old+") AND ns NOT LIKE ? LIMIT "+fmt.Sprint(sweepBatch), periodPrefix+"%")
	if err != nil {
		return err
	}
	for _, id := range ids {
		st, err := s.load(ctx, id) // the server's clock may have been set forward
		if errors.Is(err, backend.ErrNewerFormat) {
			continue
		}
		if err != nil {
			return err
		}
		st.Expire(st.now)
		if len(st.Holders) > 0 {
			continue
		}
		if err := s.delete(ctx, id, st.version); err != nil {
			return err
		}
	}
	return nil
}
