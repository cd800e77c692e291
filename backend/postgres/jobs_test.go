//go:build testall

package postgres

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// TestVersionsRestore runs pg_restore --clean while one client holds a lock and another one waits.
func TestVersionsRestore(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("CREATE TABLE orders (id int)")
	b, dump := use(t, server.URL("d")), filepath.Join(t.TempDir(), "dump")
	backendtest.Finds(t, b, time.Minute, backend.Warn, "database", "restore")
	run := func(program string, args ...string) {
		t.Helper()
		if out, err := exec.Command(daemon.Find(t, program, "make test BACKEND=postgres"), args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	run("pg_dump", "-Fc", "-f", dump, server.URL("d"))
	req := exclusive("j")
	req.TTL = 8 * time.Second
	h := backendtest.MustAcquire(t, b, req)
	waiter := backendtest.Wait(t, use(t, server.URL("d")), exclusive("j"))
	backendtest.Eventually(t, "the waiter's connection is seen", func() bool {
		waiters := backendtest.InspectOne(t, b, "j").Waiters
		return len(waiters) == 1 && waiters[0].Alive
	})
	run("pg_restore", "--clean", "-d", server.URL("d"), dump)
	next := waiter.Hold(t)
	if early := h.Grant().Lease.Deadline().Sub(boottime.Now()); early > 0 {
		t.Errorf("the waiter came %v before the end of the lease", early)
	}
	backendtest.MustRelease(t, next)
}

// TestVersionsAdvisoryWait waits for a script that builds an index, and then for one whose server is gone.
func TestVersionsAdvisoryWait(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	b := use(t, server.URL("d")+"?advisory=hashtext")
	script, err := b.connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer script.end()
	run := func(statement string) {
		t.Helper()
		if err := script.exec(t.Context(), statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
	run("CREATE TABLE item (n int); SELECT pg_advisory_lock(hashtext('j')), pg_advisory_lock(hashtext('k'))")
	waiter := backendtest.Wait(t, b, exclusive("j"))
	backendtest.Eventually(t, "it waits on the server", func() bool { return server.Number("SELECT count(*) FROM pg_locks WHERE NOT granted") == 1 })
	run("CREATE INDEX CONCURRENTLY ON item (n)")
	waiter.StillWaits(t)
	run("SELECT pg_advisory_unlock(hashtext('j'))")
	if err := waiter.Hold(t).(backend.Detacher).Detach(t.Context(), time.Hour, nil); err != nil {
		t.Errorf("detach: %v", err)
	}
	backendtest.MustBeBusy(t, b, exclusive("j"))

	waiter = backendtest.Wait(t, b, exclusive("k"))
	server.Stop()
	defer server.Cont()
	waiter.Cancel(context.Canceled)
	if err := waiter.Err(t); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}

// TestForeignWriters checks the roles of a web API, and a huge row.
func TestForeignWriters(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("CREATE ROLE anon", "ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon")
	b := use(t, server.URL("d"))
	defer backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	if server.Try("SET ROLE anon; DELETE FROM dlock_lock") == nil {
		t.Error("the role anon may delete locks")
	}
	backendtest.Finds(t, b, time.Minute, backend.OK, "database", "no other tables")
	server.Do("GRANT DELETE ON dlock_lock TO anon", fmt.Sprintf("INSERT INTO dlock_lock VALUES ('dlock', 'huge', repeat('x', %d), 'v')", limited.Record+1))
	backendtest.Finds(t, b, time.Minute, backend.Warn, "web API", "anon")
	if _, err := b.Acquire(t.Context(), exclusive("huge")); !errors.Is(err, limited.ErrTooLarge) {
		t.Errorf("acquire: %v", err)
	}
	if list, err := b.Inspect(t.Context()); err != nil || len(list) != 2 || !errors.Is(list[0].Err, limited.ErrTooLarge) || len(list[1].Holders) != 1 {
		t.Errorf("inspect: %+v, %v", list, err)
	}
}
