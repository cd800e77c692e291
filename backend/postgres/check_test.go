//go:build testall

package postgres

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

func hintSays(t *testing.T, b *Backend, check, words string) {
	t.Helper()
	checks := b.Check(t.Context(), time.Minute)
	if !slices.ContainsFunc(checks, func(c backend.Check) bool { return c.Name == check && strings.Contains(c.Hint, words) }) {
		t.Errorf("no hint for %s says %q: %+v", check, words, checks)
	}
}

// In another database, an advisory lock would no longer exclude the application's scripts.
func TestAdviceOnASharedDatabase(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("CREATE TABLE orders (id int)")
	hintSays(t, use(t, server.URL("d")), "database", "while no job is running")
	backendtest.Finds(t, use(t, server.URL("d")+"?advisory=hashtext"), time.Minute, backend.OK, "database", "advisory")
}

func TestAdviceOnStandbys(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	b := use(t, server.URL("d"))
	replicateAs := func(program string) {
		conn, err := pgconn.Connect(t.Context(), server.URL("d")+"?replication=true&application_name="+program)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Conn().Close() })
	}
	replicateAs("pg_receivewal")
	backendtest.Finds(t, b, time.Minute, backend.OK, "failover", "no standby")
	replicateAs("walreceiver")
	hintSays(t, b, "failover", "your application's commits")
}
