package postgres

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/rules/record"
)

// Pause returns how often the first waiter looks at the lock.
func (st store) Pause() time.Duration {
	if st.b.polls() {
		return 50 * time.Millisecond
	}
	return time.Second
}

// polls reports whether waiters do without notifications. A pooler does not deliver them, since other clients soon use the
// connection that listens. On a full server, requests need that connection.
func (b *Backend) polls() bool { return b.pooled.Load() || b.pool.isCrowded() }

// Wait waits for a notification.
func (st store) Wait(ctx context.Context, token string, d time.Duration) (record.Document, error) {
	if st.b.polls() {
		_ = retry.Sleep(ctx, d)
		return record.Document{}, nil
	}
	l, channel := &st.b.listener, channelOf(token)
	notices := l.join(channel)
	sleep, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	select {
	case row := <-notices:
		return notifiedRow(row), nil
	case <-sleep.Done():
		return record.Document{}, nil
	case l.turn <- struct{}{}:
	}
	err := st.b.read(ctx, sleep, channel, notices)
	<-l.turn
	select {
	case row := <-notices:
		return notifiedRow(row), nil
	default:
		return record.Document{}, err
	}
}

// read reads the notifications of all waiters until there is one in notices, or sleep ends.
func (b *Backend) read(ctx, sleep context.Context, channel string, notices <-chan string) error {
	if len(notices) > 0 || b.polls() {
		return nil
	}
	s, err := b.listeningSession(ctx, channel)
	if code(err) == tooManyConnections {
		b.pool.noteCrowd()
		return nil
	}
	if err != nil {
		return err
	}
	b.pool.inUse.Add(1)
	defer b.pool.inUse.Add(-1)
	defer func() {
		if !s.works() || b.polls() || !b.listener.keep(s) {
			b.park(s)
		}
	}()
	for {
		next := b.listener.nextRead(sleep)
		if err := s.listen(ctx); err != nil {
			return err
		}
		if len(notices) > 0 || sleep.Err() != nil || b.polls() || !b.trusts(s) {
			return nil
		}
		if err := s.conn.WaitForNotification(next); err != nil && next.Err() == nil {
			s.end()
			return b.translate(err)
		}
	}
}

// listeningSession returns the session of the last turn, or another one.
func (b *Backend) listeningSession(ctx context.Context, channel string) (*session, error) {
	ctx, cancel := retry.WithTimeout(ctx, retry.LongTimeout)
	defer cancel()
	s := b.listener.takeKept()
	if s == nil {
		s = b.pool.takeSpare(channel)
	}
	return b.session(ctx, s)
}

// listeners returns the tokens of the waiters whose connections this user can see. A waiter that is missing may be behind
// a pooler, use another account, or share its connection.
func (s *session) listeners(ctx context.Context) map[string]bool {
	alive := map[string]bool{}
	tokens, _ := queryRows(ctx, s, decodeText, `SELECT substr(query, 10, 36) FROM pg_stat_activity WHERE left(query, 9) = '/* dlock_'`) // if this fails, none is known
	for _, token := range tokens {
		alive[token] = true
	}
	return alive
}

// notifiedRow reads the row in a notification.
func notifiedRow(row string) record.Document {
	parts := strings.SplitN(row, " ", 3)
	if len(parts) < 3 {
		return record.Document{}
	}
	now, err := strconv.ParseInt(parts[1], 10, 64)
	if err != nil {
		return record.Document{}
	}
	return record.Document{Text: []byte(parts[2]), Version: parts[0], Now: record.Time(now)}
}
