package mysql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/retry"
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
	broken       bool             // its last statement may still run, or it was closed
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
	case err != nil && number(err) == 0: // no answer
	case strings.HasPrefix(statement, waitStart), rowIsLocked(err): // the server has waited on purpose
		sent.Progressed()
	default:
		sent.Answered()
	}
}

// one runs a statement that returns one row.
func (s *session) one(ctx context.Context, statement string, args ...any) (values, error) {
	rows, err := s.query(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, s.failed(fmt.Errorf("%d rows instead of one", len(rows)))
	}
	return rows[0], nil
}

// callEach calls a function of the server for each named lock, and returns a column for each.
func (s *session) callEach(ctx context.Context, function string, names []string) (values, error) {
	args := make([]any, len(names))
	for i, name := range names {
		args[i] = name
	}
	return s.one(ctx, "SELECT "+function+strings.Repeat(", "+function, len(names)-1), args...)
}

// failed translates an error. If the outcome is unknown, the connection cannot be used again.
func (s *session) failed(err error) error {
	if slices.Contains(readOnlyErrors, number(err)) {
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

// gotLock returns the answer of GET_LOCK in column i.
func (s *session) gotLock(v values, i int) (bool, error) {
	if v.null(i) {
		return false, &backend.ServiceError{Msg: s.b.opts.address() + " could not use a named lock (GET_LOCK returned NULL)",
			Kind: backend.ErrUnavailable, Err: errRefused, Unchanged: true}
	}
	return v.number(i) == 1, nil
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

// values are the columns of one row.
type values []driver.Value

// null reports whether column i is NULL.
func (v values) null(i int) bool { return v[i] == nil }

// text returns column i as text, or "" for NULL.
func (v values) text(i int) string {
	switch x := v[i].(type) {
	case string:
		return x
	case int64:
		return strconv.FormatInt(x, 10)
	case uint64:
		return strconv.FormatUint(x, 10)
	}
	return ""
}

// number returns column i as a signed number, or 0 if it is not one.
func (v values) number(i int) int64 {
	n, _ := strconv.ParseInt(v.text(i), 10, 64)
	return n
}

// unsigned returns column i as an unsigned number, or 0 if it is not one.
func (v values) unsigned(i int) uint64 {
	n, _ := strconv.ParseUint(v.text(i), 10, 64)
	return n
}
