package postgres

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// open opens the service of a URL.
func open(t testing.TB, address, namespace string) *Backend {
	t.Helper()
	opts, err := ParseURL(address)
	if err != nil {
		t.Fatal(err)
	}
	opts.Namespace = namespace
	return New(opts)
}

// use opens a service until the test ends.
func use(t testing.TB, address string) *Backend {
	t.Helper()
	b := open(t, address, "dlock")
	t.Cleanup(func() { b.Close() })
	return b
}

// do runs statements in the database of a URL.
func do(t testing.TB, address, statements string) {
	t.Helper()
	if err := use(t, address).with(t.Context(), func(ctx context.Context, s *session) error { return s.exec(ctx, statements) }); err != nil {
		t.Errorf("%s: %v", statements, err)
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	t.Run("direct", func(t *testing.T) {
		server := postgrestest.Start(t)
		conformance(t, server, server.URL)
	})
	if integration.Full() {
		t.Run("PgBouncer", func(t *testing.T) {
			server := postgrestest.Start(t)
			conformance(t, server, server.Bouncer(t).URL)
		})
	}
}

func conformance(t *testing.T, server *postgrestest.Server, url func(database string) string) {
	databases := 0
	backendtest.Run(t, "dlock", func(t *testing.T) backendtest.Service {
		databases++
		name := fmt.Sprint("db", databases)
		server.Database(name)
		return backendtest.Service{
			Dial: func(namespace string) backend.Backend { return open(t, url(name), namespace) },
			DialVia: func(via func(string) string) backend.Backend {
				return open(t, postgrestest.URL(via(server.Addr()), name), "dlock")
			},
			Wipe: func() { do(t, server.URL(name), "DROP TABLE dlock_lock") },
			Newer: func(lock string) {
				do(t, server.URL(name), `UPDATE dlock_lock SET record = record::jsonb || '{"version": 99}', version = 'later' WHERE name = '`+lock+"'")
			},
			Fallback: time.Second, // store.Pause
		}
	})
}
