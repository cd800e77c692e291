package mysql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

// session is one connection, which one goroutine uses at a time. It never reconnects, since the
// server releases named locks and transactions when their connection ends.
type session struct {
	b            *Backend
	conn         driver.Conn
	net          *serverConn
	id           uint64           // what CONNECTION_ID returned, or 0
	server       string           // tells the server from others behind the same address
	direct       bool             // no proxy has replaced its ID
	readOnly     bool             // the server is not the primary, and the address may soon lead to another one
	hasAliveLock bool             // of the hold that it belongs to
	returning    bool             // the server knows INSERT … RETURNING, which saves a statement
	hasQueueLock bool             // its request is the first in the queue
	idleLimit    time.Duration    // how long the server keeps it without a request
	stays        bool             // the server keeps it for longer than that
	broken       bool             // its last statement may still run, or it was closed or retired
	blocked      atomic.Bool      // its statement was interrupted since the table is locked, see interruptIfBlocked
	opened       boottime.Instant // just before it was opened
	parkedAt     boottime.Instant
}

// result is the outcome of a statement without rows.
type result struct {
	affected int64
	id       uint64 // argument of LAST_INSERT_ID
}

// exec runs a statement without rows.
func (s *session) exec(ctx context.Context, statement string, args ...any) (result, error) {
	sent := retry.Sent(ctx, s.b.opts.server())
	r, err := s.conn.(driver.ExecerContext).ExecContext(ctx, statement, named(args))
	report(sent, statement, err)
	if err != nil {
		return result{}, s.failed(err)
	}
	affected, _ := r.RowsAffected() // the client library never fails here
	id, _ := r.LastInsertId()
	return result{affected, uint64(id)}, nil
}

// query runs one or more statements, and returns all their rows.
func (s *session) query(ctx context.Context, statement string, args ...any) (all []values, err error) {
	sent := retry.Sent(ctx, s.b.opts.server())
	defer func() { report(sent, statement, err) }()
	rows, err := s.conn.(driver.QueryerContext).QueryContext(ctx, statement, named(args))
	if err != nil {
		return nil, s.failed(err)
	}
	defer rows.Close()
	for {
		row := make(values, len(rows.Columns()))
		err := rows.Next(row)
		if sets := rows.(driver.RowsNextResultSet); err == io.EOF && sets.HasNextResultSet() {
			if err = sets.NextResultSet(); err == nil {
				continue
			}
		}
		switch err {
		case nil:
			for i, v := range row {
				if text, ok := v.([]byte); ok {
					row[i] = string(text) // the client library uses its buffer again
				}
			}
			all = append(all, row)
		case io.EOF:
			return all, nil
		default:
			return nil, s.failed(err)
		}
	}
}

// report tells package retry how a statement has ended.
func report(sent retry.Request, statement string, err error) {
	switch {
	case err != nil && errorNumber(err) == 0: // no answer
	case strings.HasPrefix(statement, waitStart), rowIsLocked(err): // the server has waited on purpose
		sent.Progressed()
	default:
		sent.Answered()
	}
}

// lockResult is what a function for named locks returns.
type lockResult struct {
	null  bool   // GET_LOCK has failed, or IS_USED_LOCK has found the lock free
	value uint64 // for IS_USED_LOCK, the ID of a connection
}

// granted reports whether GET_LOCK has taken the lock.
func (r lockResult) granted() bool { return r.value == 1 }

func decodeLockResult(v values) lockResult { return lockResult{null: v.null(0), value: v.unsigned(0)} }

func decodeLockResults(v values) (list []lockResult) {
	for column := range slices.Chunk(v, 1) {
		list = append(list, decodeLockResult(column))
	}
	return list
}

// callEach calls a function of the server for each named lock, and returns each result.
func (s *session) callEach(ctx context.Context, function string, names []string) ([]lockResult, error) {
	args := make([]any, len(names))
	for i, name := range names {
		args[i] = name
	}
	return queryRow(ctx, s, decodeLockResults, "SELECT "+function+strings.Repeat(", "+function, len(names)-1), args...)
}

// failed translates an error. If the outcome is unknown, the connection cannot be used again.
func (s *session) failed(err error) error {
	if slices.Contains(readOnlyErrors, errorNumber(err)) {
		s.leaveReplica()
	}
	err = s.b.translate(err)
	s.broken = s.broken || !backend.Unchanged(err)
	return err
}

func named(args []any) []driver.NamedValue {
	list := make([]driver.NamedValue, len(args))
	for i, a := range args {
		list[i] = driver.NamedValue{Ordinal: i + 1, Value: a}
	}
	return list
}

// identify stores the connection's ID. It returns an error if the ID has changed: a proxy then
// shares connections among its clients, and other clients have our named locks.
func (s *session) identify(id uint64) error {
	if s.id != 0 && s.id != id {
		return s.b.refuse(backend.ErrUnsupported, sharedByProxy)
	}
	s.id = id
	return nil
}

// serverID returns the server's ID of the connection.
func (s *session) serverID() uint64 { return cmp.Or(s.id, uint64(s.net.id)) }

// gotLock reports whether GET_LOCK has succeeded.
func (s *session) gotLock(r lockResult) (bool, error) {
	if r.null {
		return false, &backend.ServiceError{Msg: s.b.opts.address() + " could not use a named lock (GET_LOCK returned NULL)",
			Kind: backend.ErrUnavailable, Err: errRefused, Unchanged: true}
	}
	return r.granted(), nil
}

// unlock releases the named locks of the connection.
func (s *session) unlock(ctx context.Context) {
	if _, err := s.exec(ctx, "DO RELEASE_ALL_LOCKS()"); err != nil {
		s.close() // this releases them too
	}
}

// stay asks the server to keep the connection while it is silent for up to ttl.
func (s *session) stay(ctx context.Context, ttl time.Duration) error {
	if s.stays {
		return nil
	}
	_, err := s.exec(ctx, fmt.Sprintf("SET wait_timeout = %d", int(ttl.Seconds())+1))
	s.stays = err == nil
	return err
}

// close closes the connection. It accepts nil.
func (s *session) close() {
	if s != nil {
		s.broken = true
		_ = s.conn.Close() // the server notices in any case
	}
}
