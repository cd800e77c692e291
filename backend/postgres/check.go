package postgres

import (
	"context"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
)

var _ backend.Checker = (*Backend)(nil)

// inspectServer reads what Check needs. A setting that the server does not know is empty. The name of the table
// is split where addSchema must not change it.
const inspectServer = `SELECT ` + server + `, pg_is_in_recovery(), current_setting('transaction_read_only'),
	coalesce(current_setting('idle_session_timeout', true), ''), coalesce(current_setting('idle_in_transaction_session_timeout', true), ''),
	current_setting('synchronous_commit'), current_setting('fsync'), current_setting('max_connections'),
	coalesce(to_regclass('dlock_lock')::text, ''), coalesce(has_schema_privilege(to_regnamespace(quote_ident($1))::oid, 'CREATE'), false),
	coalesce((SELECT bool_and(has_table_privilege(to_regclass('dlock_lock'), p)) FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS p), false),
	EXISTS (SELECT FROM pg_tables WHERE schemaname !~ '^(pg_|information_schema$)' AND tablename <> 'dlock' || '_lock'),
	(SELECT string_agg(rolname, ', ') FROM pg_roles, pg_class WHERE ` + webRoles + ` AND pg_class.oid = to_regclass('dlock_lock')
		AND NOT relrowsecurity AND has_table_privilege(pg_roles.oid, pg_class.oid, 'INSERT, UPDATE, DELETE'))`

// serverState is a row of inspectServer.
type serverState struct {
	now                       time.Time
	pooled, standby, readOnly bool
	idleSession, idleInTx     string
	syncCommit, fsync         string
	maxConnections            int
	hasTable, mayCreate       bool
	webRoles                  string // those that may change the table
	mayUse, otherTables       bool
}

func (s *session) decodeServerState(v values) serverState {
	return serverState{
		now: time.UnixMicro(v.number(0)), pooled: v.number(1) != s.processID(), standby: v.is(2), readOnly: v.text(3) == "on",
		idleSession: v.text(4), idleInTx: v.text(5), syncCommit: v.text(6), fsync: v.text(7), maxConnections: int(v.number(8)),
		hasTable: v.text(9) != "", mayCreate: v.is(10), mayUse: v.is(11), otherTables: v.is(12), webRoles: v.text(13),
	}
}

// Check looks at the settings of the server and at the rights of the user.
func (b *Backend) Check(ctx context.Context, _ time.Duration) (checks []backend.Check) {
	err := b.with(ctx, func(ctx context.Context, s *session) error {
		state, err := queryRow(ctx, s, s.decodeServerState, inspectServer, b.opts.Schema)
		if err == nil {
			checks = append(b.checks(state), s.checkStandbys(ctx))
		}
		return err
	})
	if err != nil {
		return []backend.Check{backend.Problem("settings", backend.Warn, "check that the URL names a PostgreSQL server", "%v", err)}
	}
	if len(b.opts.hosts()) > 1 {
		checks = append(checks, b.checkPrimaries(ctx))
	}
	return checks
}

func (b *Backend) checks(s serverState) []backend.Check {
	return []backend.Check{
		b.checkPooler(s), checkWritable(s), checkDurability(s), b.checkRights(s), checkIdleSession(s), checkConnections(s),
		checkDatabase(s), b.checkWebRoles(s),
		backend.Good("idle_in_transaction_session_timeout", "%s, which does no harm: dlock keeps no transaction open", orOff(s.idleInTx)),
		backend.ClockCheck(s.now, time.Now()),
	}
}

func orOff(timeout string) string {
	if timeout == "" || timeout == "0" {
		return "off"
	}
	return timeout
}

func (b *Backend) checkPooler(s serverState) backend.Check {
	const check = "pooler"
	switch {
	case s.pooled && b.opts.Advisory:
		return backend.Problem(check, backend.Fail, "name the server itself, or leave out ?advisory", "?advisory=hashtext does not work through a pooler or proxy")
	case s.pooled:
		return backend.Good(check, "a pooler or proxy hides the server's PID, so the first waiter looks at the lock several times a second")
	}
	return backend.Good(check, "none: the server notifies waiters")
}

func checkWritable(s serverState) backend.Check {
	const check = "read-only"
	switch {
	case s.standby:
		return backend.Problem(check, backend.Fail, "name the primary, or all servers: postgres://HOST1,HOST2/DATABASE", "the server is a standby")
	case s.readOnly:
		return backend.Problem(check, backend.Fail, "ALTER ROLE … SET default_transaction_read_only = off", "transactions are read-only")
	}
	return backend.Good(check, "no")
}

func checkDurability(s serverState) backend.Check {
	const check = "durability"
	switch {
	case s.fsync == "off":
		return backend.Problem(check, backend.Warn, "set fsync = on, unless the storage makes commits durable, as on Neon", "fsync is off: a crash of the server may lose a lock")
	case s.syncCommit == "off":
		return backend.Problem(check, backend.Warn, "ALTER ROLE … SET synchronous_commit = on", "synchronous_commit is off: a crash of the server may lose a lock")
	}
	return backend.Good(check, "synchronous_commit is %s", s.syncCommit)
}

func (b *Backend) checkRights(s serverState) backend.Check {
	const check = "rights"
	switch {
	case s.hasTable && !s.mayUse:
		return backend.Problem(check, backend.Fail, "let an administrator run: "+b.opts.setup(), "this user lacks a permission on the table dlock_lock")
	case s.hasTable:
		return backend.Good(check, "this user may use the table dlock_lock")
	case !s.mayCreate:
		return backend.Problem(check, backend.Fail, "let an administrator run: "+b.opts.setup(), "the table dlock_lock is missing, and this user may not create it")
	}
	return backend.Good(check, "this user may create the table dlock_lock")
}

func checkDatabase(s serverState) backend.Check {
	const check = "database"
	if s.otherTables {
		return backend.Problem(check, backend.Warn, "keep the locks in a separate database: CREATE DATABASE locks",
			"it has other tables: a restore or a reset of them also removes held locks")
	}
	return backend.Good(check, "it has no other tables")
}

func (b *Backend) checkWebRoles(s serverState) backend.Check {
	const check = "web API"
	if s.webRoles != "" {
		return backend.Problem(check, backend.Warn, b.opts.addSchema("REVOKE ALL ON dlock_lock FROM PUBLIC, "+s.webRoles),
			"these roles of a web API may change the locks: %s", s.webRoles)
	}
	return backend.Good(check, "no role of Supabase or PostgREST may change the locks")
}

func checkIdleSession(s serverState) backend.Check {
	const check = "idle_session_timeout"
	if strings.HasSuffix(s.idleSession, "s") { // seconds or milliseconds
		return backend.Problem(check, backend.Warn, "ALTER ROLE … SET idle_session_timeout = 0", "%s: waiters must connect again and again", s.idleSession)
	}
	return backend.Good(check, "%s", orOff(s.idleSession))
}

// fewConnections are soon used up, since each waiting process needs one.
const fewConnections = 50

func checkConnections(s serverState) backend.Check {
	const check = "max_connections"
	if s.maxConnections < fewConnections && !s.pooled {
		return backend.Problem(check, backend.Warn, "raise max_connections, or use PgBouncer", "at most %d, and each waiting process needs one", s.maxConnections)
	}
	return backend.Good(check, "%d", s.maxConnections)
}
