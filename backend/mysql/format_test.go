//go:build testall

package mysql

import (
	"errors"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// TestVersionsFirstTable uses the table of the first release, with and without the right to change it.
func TestVersionsFirstTable(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	server.Do(strings.Replace(ddl, "last_run BLOB, ", "", 1), "CREATE USER job", "GRANT CREATE, SELECT, INSERT, UPDATE, DELETE ON d.dlock_lock TO job",
		"INSERT INTO dlock_lock VALUES ('dlock', 'held', 'me', '', 7, 7, "+now+", "+now+" + INTERVAL 1 HOUR, 3600000000, "+now+")")
	for i, address := range []string{"mysql://job@" + server.Addr() + "/d", server.URL("d")} {
		b, w, mayAlter := use(t, address), &warnings{}, i == 1
		b.opts.alert = w.add
		if s := backendtest.InspectOne(t, b, "held"); len(s.Holders) != 1 {
			t.Errorf("inspect: %+v", s)
		}
		finds(t, address, backend.Warn, "table", "earlier dlock")
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared} {
			if err := backendtest.MustAcquire(t, b, backendtest.Request("j", mode)).Release(t.Context(), &backend.Result{}); err != nil {
				t.Errorf("release: %v", err)
			}
		}
		backendtest.MustBeBusy(t, b, exclusive("held"))
		if last := backendtest.InspectOne(t, b, "j").Last; (last != nil) != mayAlter || w.contain(addLastRun) == mayAlter {
			t.Errorf("with the right ALTER %v: last run %+v, warnings %q", mayAlter, last, w.list)
		}
	}
}

// TestLaterRows checks the statements that change a row without reading it first.
func TestLaterRows(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	b, conn := use(t, server.URL("d")), server.Conn("d")
	for _, later := range []string{`last_run = '{"version":10}'`, `holders = '{"version": 2, "leases": []}'`} {
		h := backendtest.MustAcquire(t, b, exclusive("j"))
		before := conn.One("SELECT version FROM dlock_lock")
		conn.Do("UPDATE dlock_lock SET " + later)
		released := h.Release(t.Context(), nil)
		conn.Do("UPDATE dlock_lock SET token = ''")
		_, taken := b.Acquire(t.Context(), exclusive("j"))
		if !errors.Is(released, backend.ErrNewerFormat) || !errors.Is(taken, backend.ErrNewerFormat) || conn.One("SELECT version FROM dlock_lock") != before {
			t.Errorf("%s: the row must stay as it is. Release: %v. Acquire: %v", later, released, taken)
		}
		conn.Do("DELETE FROM dlock_lock")
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	conn.Do(`UPDATE dlock_lock SET last_run = '{"start":9000000000000000,"colour":"red"}'`)
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, exclusive("j")))
	if last := conn.One("SELECT last_run FROM dlock_lock"); !strings.Contains(last, `"colour":"red"`) || strings.Contains(last, ":9000") {
		t.Errorf("want the unknown field, and no start in the future: %s", last)
	}
}

// TestInspectInBatches lists locks of crashed holders, each of which raises a question about its connection.
// It runs alone, since the server closes the connection if decoding one batch takes three seconds.
func TestInspectInBatches(t *testing.T) {
	server := mysqltest.Start(t)
	server.Do(ddl, `INSERT INTO dlock_lock SELECT 'dlock', seq, seq, CONCAT('[{"token":"', seq, '","owner":{"kind":"run"}}]'), `+
		"1, 1, '2020-01-01', '2020-01-02', 1, '2020-01-01', NULL FROM seq_1_to_10000")
	m := newMeter(t, server.Addr())
	list, err := use(t, through(m.addr(), "")).Inspect(t.Context())
	if n := m.flights.Load(); err != nil || len(list) != 10_000 || n > 30 {
		t.Errorf("%d locks in %d round trips: %v", len(list), n, err)
	}
}
