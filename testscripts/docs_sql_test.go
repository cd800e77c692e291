//go:build testall

package testscripts

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// TestSetupOfTheSQLPages runs the printed statements on a new server. They must be enough for a run and for dlock doctor.
func TestSetupOfTheSQLPages(t *testing.T) {
	t.Parallel()
	t.Run("mysql", func(t *testing.T) {
		server := mysqltest.Start(t)
		server.Do(printedSetup(t, "../docs/backends/mysql.md")...)
		useAsNewUser(t, "mysql", server.Addr())
		server.Do(printed(t, "../docs/backends/mysql.md", "`(REVOKE .* FROM )dlock`") + "newuser")
		useEveryPermission(t, "mysql://newuser:secret@"+server.Addr()+"/locks")
	})
	t.Run("postgres", func(t *testing.T) {
		server := postgrestest.Start(t)
		server.Do("CREATE USER boss CREATEDB CREATEROLE PASSWORD 'pw'") // as on a hosted server
		db, err := sql.Open("postgres", "postgres://boss:pw@"+server.Addr()+"/d?sslmode=disable")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		for _, statement := range printedSetup(t, "../docs/backends/postgres.md") {
			if _, err := db.ExecContext(t.Context(), statement); err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
		}
		useAsNewUser(t, "postgres", server.Addr())
	})
}

// printedSetup returns the statements of a page. It renames their user, because the test servers have one called dlock.
func printedSetup(t *testing.T, page string) []string {
	text := strings.NewReplacer(" dlock", " newuser", "…", "secret").Replace(blockBelow(t, page, "Permissions"))
	return submatches(text, `(?m)^(.*);$`)
}

func useAsNewUser(t *testing.T, scheme, addr string) {
	dir := t.TempDir()
	paste(t, dir, dir, "export DLOCK_BACKEND="+scheme+"://newuser:secret@"+addr+"/locks; dlock run nightly -- true; dlock doctor")
}

// The server must not end a silent connection before dlock has stopped its job, whatever its own defaults are.
func TestPostgresKeepalivesOfTheManual(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "tcp_keepalives_idle=300", "tcp_keepalives_interval=30", "tcp_keepalives_count=2") // as on Amazon RDS
	server.Do(blockBelow(t, "../docs/backends/postgres.md", "Sharing a server"))
	setting := func(name string) int { return server.Number("SHOW tcp_keepalives_" + name) }
	if seconds := setting("idle") + setting("count")*setting("interval"); seconds != 120 {
		t.Errorf("the server ends a dead connection after %d s, and the manual says two minutes", seconds)
	}
}

func TestPostgresHintWorksWithAClosedSchema(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("REVOKE ALL ON SCHEMA public FROM PUBLIC", "CREATE USER job PASSWORD 'pw'")
	url := "postgres://job:pw@" + server.Addr() + "/d"
	server.Do(advisedCommand(t, url, "CREATE TABLE"))
	useEveryPermission(t, url)
}

func TestMySQLRecipeTakesOnlyAFreeOrExpiredLock(t *testing.T) {
	t.Parallel()
	server, dir := mysqltest.Start(t), t.TempDir()
	conn, dlock := server.Conn("d"), "dlock -b '"+server.URL("d")+"' "
	take, _, _ := strings.Cut(blockBelow(t, "../docs/backends/mysql.md", "Use the table from SQL"), ";")
	takes := func(state string, want bool) {
		conn.Do(take)
		if got := conn.Number("SELECT ROW_COUNT()") == 1; got != want {
			t.Errorf("the recipe takes %s: %t", state, got)
		}
	}
	paste(t, dir, dir, dlock+"acquire --ttl 1h --token-file token nightly")
	takes("dlock's lock", false)
	paste(t, dir, dir, dlock+"release --token-file token nightly")
	takes("a free lock", true)
	takes("another script's lock", false)
	conn.Do("UPDATE dlock_lock SET expires = expires - INTERVAL 2 HOUR")
	takes("an expired lock", true)
	paste(t, dir, dir, expectBusy(dlock+"run -n nightly true"))
}
