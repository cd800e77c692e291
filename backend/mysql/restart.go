package mysql

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend/request/contend"
)

// restart is what a waiter knows about a restart of the server. The server may have come back with a backup from the time
// of the wait. The version of the row does not show that, since a waiter in the queue does not read the row. So the row
// counts only after somebody has written it again, or after one more TTL.
type restart struct {
	possible bool             // the waiter has lost its connection
	before   contend.LastSeen // keeps the waiter out until the row counts
}

// checkRestart updates a.restart before a look at the row.
func (a *acquisition) checkRestart(ctx context.Context) error {
	r := &a.restart
	if !r.possible && r.before.Left() == 0 {
		return nil
	}
	uptime, err := a.s.uptime(ctx)
	if err != nil {
		return err
	}
	if r.possible && uptime-time.Second <= a.b.clock().Sub(a.seen.read) {
		r.before = a.lost
		r.before.Vanished()
	}
	if r.possible = false; r.before.Left() == 0 {
		return nil
	}
	written, err := a.s.query(ctx, "SELECT 1 FROM "+table+byKey+" AND updated_at >= "+now+" - INTERVAL ? SECOND",
		a.lock.ns, a.lock.name, int64(uptime/time.Second)+1)
	if len(written) > 0 {
		r.before = contend.LastSeen{}
	}
	if errorNumber(err) == noSuchTable {
		return nil
	}
	return err
}

// uptime returns how long the server has been running, rounded up or down to seconds.
func (s *session) uptime(ctx context.Context) (time.Duration, error) {
	seconds, err := queryRow(ctx, s, decodeVariable, "SHOW GLOBAL STATUS LIKE 'Uptime'")
	return time.Duration(seconds.number) * time.Second, err
}
