package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend/rules/record"
)

// takeFreeRow takes a row that is missing or free in one statement, and returns it. It returns nil if the row, the queue
// lock or the shared mark is taken, and in all unusual cases: on a replica, with an unknown format, or if the row is older
// than one that this request has seen.
//
// The clock does not decide whether the row is free. The result is the same whether an assignment sees the earlier ones
// or not, which depends on the server's sql_mode.
func (a *acquisition) takeFreeRow(ctx context.Context) (*state, error) {
	id, token, alive := a.lock, a.req.Token, aliveLock(a.req.Token)
	holders := encode([]record.Holder{{Token: token, Mode: a.req.Mode, Owner: a.req.Owner, TTL: a.req.TTL, Tracked: true}})
	ttl := fmt.Sprint(a.req.TTL.Microseconds())
	expires := now + " + INTERVAL " + ttl + " MICROSECOND"
	if a.locksRow {
		expires = never
	}
	text := "INSERT INTO " + table + " (ns, name, token, holders, version, fence, since, expires, ttl_us, updated_at) " +
		"SELECT ?, ?, ?, ?, " + nowMicro + ", " + nowMicro + ", " + now + ", " + expires + ", " + ttl + ", " + now +
		" FROM DUAL WHERE " + writable + " AND " + getLock + " = 1 AND " + getLock + " = 1 AND IS_FREE_LOCK(?)"
	args := []any{id.ns, id.name, token, holders, id.queueLock, id.queueLock, alive, alive, id.sharedMark()}
	if a.newest > 0 {
		text += " AND EXISTS (SELECT 1 FROM " + table + " AS seen" + byKey + " AND version >= ?)"
		args = append(args, id.ns, id.name, a.newest)
	}
	const next = "GREATEST(version, " + nowMicro + ") + 1"
	free := "token = '' AND " + a.b.knownFormat()
	ifFree := func(column, value string) string {
		return column + " = IF(" + free + ", " + value + ", " + column + ")"
	}
	text += " ON DUPLICATE KEY UPDATE " + strings.Join([]string{
		ifFree("since", now), ifFree("expires", expires), ifFree("ttl_us", ttl), ifFree("fence", next),
		ifFree("updated_at", now), ifFree("version", next), ifFree("holders", "?"), ifFree("token", "?"),
	}, ", ")
	statements := []statement{{text, append(args, holders, token)}}
	if a.s.returning {
		statements[0].text += " RETURNING " + columns(a.b.lastRun())
	} else {
		statements = append(statements, statement{"SELECT " + columns(a.b.lastRun()) + " FROM " + table + byKey + " AND token = ?", []any{id.ns, id.name, token}})
	}
	rows, err := a.queryAll(ctx, statements...)
	if err != nil || len(rows) != 1 {
		return nil, err
	}
	row := decodeStored(rows[0])
	if row.token != token {
		return nil, nil
	}
	st, err := a.s.parse(row)
	if err != nil {
		return nil, err
	}
	st.got, st.inserted = []bool{true, true}, st.version == uint64(row.since) // the first version is the time
	if a.s.returning {
		st.justTaken = row.since == row.now
	} else { // the SELECT has its own time
		st.justTaken = !a.maybeTaken
	}
	return st, nil
}

// statement is a statement with its values.
type statement struct {
	text string
	args []any
}

// queryAll runs statements, and returns the rows of all. They are one request, but not after a wait: a late signal to
// wake up could come between two of them, and the server would never answer the second one.
func (a *acquisition) queryAll(ctx context.Context, statements ...statement) (all []values, err error) {
	if a.waiting == 0 {
		joined := statements[0]
		for _, next := range statements[1:] {
			joined = statement{joined.text + "; " + next.text, slices.Concat(joined.args, next.args)}
		}
		statements = []statement{joined}
	}
	for _, next := range statements {
		rows, err := a.s.query(ctx, next.text, next.args...)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return all, nil
}
