package postgres

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/lib/pq"

	"github.com/dlock/dlock/backend/contend"
	"github.com/dlock/dlock/backend/record"
)

// Pause returns how often the first waiter looks at the lock.
func (st store) Pause() time.Duration {
	if st.b.pooled.Load() {
		return 50 * time.Millisecond
	}
	return time.Second
}

// Wait waits for a notification. A pooler does not deliver notifications, since other clients soon use the
// connection that listens.
func (st store) Wait(ctx context.Context, token string, d time.Duration) (doc record.Document, err error) {
	if st.b.pooled.Load() {
		_ = contend.Sleep(ctx, d)
		return doc, nil
	}
	channel := "dlock_" + token
	if row, called := st.b.notified.LoadAndDelete(channel); called {
		return notifiedRow(row.(string)), nil
	}
	connecting, stop := context.WithTimeout(ctx, listenLimit)
	s, err := st.b.session(connecting, channel)
	stop()
	if err != nil {
		return doc, err
	}
	defer st.b.park(s)
	if s.channel != channel {
		return doc, s.listen(ctx, channel) // a notification before this moment is lost, so the engine looks again
	}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if err := s.conn.WaitForNotification(ctx); err != nil && ctx.Err() == nil {
		s.end()
		return doc, st.b.translate(err)
	}
	if row, called := st.b.notified.LoadAndDelete(channel); called {
		doc = notifiedRow(row.(string))
	}
	return doc, nil
}

// listenLimit is how long a session may take to become ready for notifications.
const listenLimit = 20 * time.Second

// listen makes the session that of one waiter. It also lets the server plan the statement with which the waiter will take
// and release the lock, and runs it once for a row that does not exist. Its first run on a connection takes 8 ms, and later
// ones 1 ms. Do not call this through a pooler, where the next statement may use another connection.
func (s *session) listen(ctx context.Context, channel string) error {
	ctx, cancel := context.WithTimeout(ctx, listenLimit)
	defer cancel()
	s.channel = channel
	err := s.exec(ctx, "UNLISTEN *; LISTEN "+pq.QuoteIdentifier(channel)+"; DEALLOCATE ALL; "+
		"SELECT set_config('plan_cache_mode', 'force_generic_plan', false) WHERE current_setting('plan_cache_mode', true) IS NOT NULL; "+
		"PREPARE swap AS "+usualSwap+"; EXECUTE swap ('', '', ';', '', '', '')")
	if err != nil {
		s.channel = ""
	}
	return err
}

// listeners returns the tokens of the waiters whose connections this user can see. A waiter that is missing may be behind
// a pooler, or use another account.
func (s *session) listeners(ctx context.Context) map[string]bool {
	alive := map[string]bool{}
	rows, _ := s.query(ctx, `SELECT substr(query, 10, 36) FROM pg_stat_activity WHERE left(query, 9) = '/* dlock_'`) // if this fails, none is known
	for _, row := range rows {
		alive[row.text(0)] = true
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
