package replicatest

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// Postgres is a primary with an asynchronous standby, behind an endpoint. It needs PostgreSQL 13 or later.
type Postgres struct {
	*Endpoint
	Primary, Standby *postgrestest.Server

	t testing.TB
}

// StartPostgres starts both servers with these settings.
func StartPostgres(t testing.TB, settings ...string) *Postgres {
	t.Helper()
	primary := postgrestest.Start(t, append(settings, "wal_keep_size=32MB")...)
	return &Postgres{Endpoint: NewEndpoint(t, primary.Addr()), Primary: primary, Standby: primary.Standby(), t: t}
}

// URL returns the URL of the endpoint.
func (p *Postgres) URL() string { return postgrestest.URL(p.Addr(), "d") }

// Switchover swaps the roles of the servers, and loses no transaction. The old primary returns as a standby before the
// endpoint moves, so clients may connect to it.
func (p *Postgres) Switchover() {
	p.t.Helper()
	old, next := p.Primary, p.Standby
	backendtest.Eventually(p.t, "the standby follows", func() bool {
		return old.Number("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == 1
	})
	if err := syscall.Kill(old.PID(), syscall.SIGINT); err != nil { // a fast shutdown sends everything to the standby
		p.t.Fatal(err)
	}
	<-old.Exited()
	next.Do("SELECT pg_promote()")
	if err := os.WriteFile(filepath.Join(old.Dir, "data", "standby.signal"), nil, 0o644); err != nil {
		p.t.Fatal(err)
	}
	old.Restart(fmt.Sprintf("primary_conninfo=host=127.0.0.1 port=%d user=%s password='%s'", next.Port, postgrestest.User, postgrestest.Password))
	p.Primary, p.Standby = next, old
	p.Route(next.Addr())
}
