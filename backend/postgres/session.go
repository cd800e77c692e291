package postgres

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/dlock/dlock/internal/boottime"
)

// session is one connection, which one goroutine uses at a time.
type session struct {
	b         *Backend
	conn      *pgconn.PgConn
	channel   string      // that it listens to
	abandoned bool        // a request that nobody waits for still uses conn, and closes it afterwards
	close     *time.Timer // while it is idle
	parked    boottime.Instant
}

// end closes the connection.
func (s *session) end() {
	if !s.abandoned {
		closeConn(s.conn)
	}
}

func closeConn(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = conn.Close(ctx) // the server may have closed it
}

// processID returns the process that serves us, as the server said when we connected. A pooler makes up a number.
func (s *session) processID() int64 { return int64(s.conn.PID()) }

// answerLimit is how long an abandoned request waits for its answer.
const answerLimit = time.Minute

// request calls send, and returns its result. If ctx ends first, the connection stays open until the answer comes. PgBouncer
// closes its connection to the server if the client leaves earlier, and opens the next one slowly. So a few hundred
// impatient clients would keep it from doing anything else.
func (s *session) request(ctx context.Context, send func(context.Context) *pgconn.Result) ([]values, error) {
	if s.abandoned || ctx.Err() != nil {
		return nil, s.b.translate(cmp.Or(ctx.Err(), pgconn.ErrConnClosed))
	}
	answer := make(chan *pgconn.Result, 1)
	go func() { answer <- send(context.Background()) }()
	select {
	case r := <-answer:
		if r.Err != nil {
			return nil, s.b.translate(r.Err)
		}
		rows := make([]values, len(r.Rows))
		for i, row := range r.Rows {
			rows[i] = row
		}
		return rows, nil
	case <-ctx.Done():
		s.abandoned = true
		limit := time.AfterFunc(answerLimit, func() { s.conn.Conn().Close() })
		go func() {
			<-answer
			limit.Stop()
			closeConn(s.conn)
		}()
		return nil, s.b.translate(ctx.Err())
	}
}

// text returns a statement as it is sent. That of a waiter starts with its channel, see listeners.
func (s *session) text(statement string) string {
	if s.channel != "" {
		statement = "/* " + s.channel + " */ " + statement
	}
	return s.b.opts.addSchema(statement)
}

// exec runs statements without values.
func (s *session) exec(ctx context.Context, statements string) error {
	text := s.text(statements)
	_, err := s.request(ctx, func(ctx context.Context) *pgconn.Result { return &pgconn.Result{Err: s.conn.Exec(ctx, text).Close()} })
	return err
}

// query runs one statement in one round trip, and returns its rows.
func (s *session) query(ctx context.Context, statement string, args ...string) ([]values, error) {
	params := make([][]byte, len(args))
	for i, arg := range args {
		params[i] = []byte(arg)
	}
	if s.channel != "" && statement == usualSwap {
		return s.request(ctx, func(ctx context.Context) *pgconn.Result {
			return s.conn.ExecPrepared(ctx, "swap", params, nil, nil).Read()
		})
	}
	text := s.text(statement)
	return s.request(ctx, func(ctx context.Context) *pgconn.Result {
		return s.conn.ExecParams(ctx, text, params, nil, nil, nil).Read()
	})
}

// one runs a statement that returns one row.
func (s *session) one(ctx context.Context, statement string, args ...string) (values, error) {
	rows, err := s.query(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, s.b.translate(errors.New("the server did not answer with one row"))
	}
	return rows[0], nil
}

// values are the columns of one row as text, or nil for NULL.
type values [][]byte

func (v values) text(i int) string { return string(v[i]) }
func (v values) is(i int) bool     { return v.text(i) == "t" }

// number returns column i, or 0 if it is not a number.
func (v values) number(i int) int64 {
	n, _ := strconv.ParseInt(v.text(i), 10, 64)
	return n
}
