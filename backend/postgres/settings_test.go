package postgres

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest/daemon"
	"github.com/dlock/dlock/backend/backendtest/postgrestest"
)

// setEnvironment leaves only these variables of PostgreSQL, and makes a home directory with these files.
func setEnvironment(t *testing.T, variables string, files map[string]string) {
	t.Helper()
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "PG") {
			t.Setenv(name, "") // restores it after the test
			os.Unsetenv(name)
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("PGSYSCONFDIR", home)
	for v := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// ask returns the only value of a query.
func ask(t *testing.T, b *Backend, query string) (answer string, err error) {
	err = b.with(t.Context(), func(_ context.Context, s *session) error {
		row, err := s.one(t.Context(), query)
		if err == nil {
			answer = row.text(0)
		}
		return err
	})
	return answer, err
}

const who = "SELECT concat_ws(' ', current_setting('port'), current_user, current_database())"

// TestVersionsPsql gives the same URLs, variables and files to dlock and to psql.
func TestVersionsPsql(t *testing.T) {
	psql := daemon.Find(t, "psql", "apt-get install postgresql-client")
	one, two := postgrestest.Start(t, "password_encryption=scram-sha-256"), postgrestest.Start(t, "password_encryption=scram-sha-256")
	one.Do("CREATE ROLE ann LOGIN PASSWORD 'first'", `CREATE ROLE bob LOGIN PASSWORD 'a:b\c'`)
	two.Do("CREATE ROLE ann LOGIN PASSWORD 'second'", `CREATE ROLE "c+d" LOGIN PASSWORD 'third '`)
	fill := strings.NewReplacer("ONE", fmt.Sprint(one.Port), "TWO", fmt.Sprint(two.Port), "DOWN", fmt.Sprint(daemon.FreePort(t)), "DIR", two.Dir,
		"ENCODED", strings.ReplaceAll(two.Dir, "/", "%2F")).Replace
	files, fromWindows := map[string]string{
		".pgpass":          fill("# comment\n127.0.0.1:ONE:*:ann:first\n*:TWO:*:ann:second:note\n*:*:*:c+d:third \n*:*:d:bob:" + `\a\:b\\c` + "\n"),
		".pg_service.conf": fill("[broken]\nnonsense\n\n[own]\n# comment\nhost=127.0.0.1\nport=TWO\nuser=ann\nuser=none\ndbname=postgres\nkeepalives_idle=60\n"),
		"pg_service.conf":  fill("[own]\nuser=none\n[system]\nhost=127.0.0.1\nport=ONE\nuser=bob\ndbname=d\n"),
	}, map[string]string{}
	for name, text := range files {
		fromWindows[name] = "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	}
	for _, tt := range []struct{ url, variables string }{
		{"ann@127.0.0.1:ONE/d", "PGSERVICE=own"}, {"127.0.0.1:ONE/d", "PGUSER=bob PGPORT=TWO PGDATABASE=postgres"},
		{"ann@127.0.0.1", "PGPORT=TWO PGDATABASE=d"}, {"", "PGSERVICE=own PGPORT=ONE"}, {"?service=system", "PGSERVICE=own"},
		{"localhost:TWO/d", "PGSERVICE=own"}, {"127.0.0.1:TWO/d?user=c+d", ""}, {"ann@ENCODED:TWO/d?connect_timeout=20", ""},
		{"127.0.0.1:ONE/d?service=own", ""}, {"ann@/d?host=DIR&port=TWO", ""}, {"127.0.0.1/d?user=ann&password=first&port=ONE&dbname=postgres", ""},
		{"ann@127.0.0.1:DOWN,127.0.0.1:TWO/d", ""}, {"ann@localhost:TWO/d?hostaddr=127.0.0.1", "PGCLIENTENCODING=LATIN1 PGDATESTYLE=ISO"},
	} {
		address := "postgres://" + fill(tt.url)
		setEnvironment(t, fill(tt.variables), files)
		native := exec.Command(psql, "-XAtw", "-c", who, address)
		native.Env = append(os.Environ(), "PGPASSFILE="+inHome(".pgpass"), "PGSERVICEFILE="+inHome(".pg_service.conf")) // psql 10 ignores HOME
		want, err := native.CombinedOutput()
		if err != nil {
			t.Errorf("%v: psql: %v: %s", tt, err, want)
		}
		for _, saved := range []map[string]string{files, fromWindows} {
			setEnvironment(t, fill(tt.variables), saved)
			if got, err := ask(t, use(t, address), who); got+"\n" != string(want) {
				t.Errorf("%v: dlock reaches %q (%v), psql %q", tt, got, err, want)
			}
		}
	}

	// psql fails with each of these, but they are meant for the job.
	setEnvironment(t, "PGSERVICE=missing PGPASSWORD=other PGTARGETSESSIONATTRS=standby PGCONNECT_TIMEOUT=x PGOPTIONS=--nonsense", files)
	if _, err := parseNeutralConfig(); err != nil {
		t.Errorf("pgconn sees the variables of the job: %v", err)
	}
	if _, err := ask(t, use(t, fill("postgres://ann@127.0.0.1:ONE/d")), who); err != nil {
		t.Errorf("with the variables of the job: %v", err)
	}
}

func TestDemandForTLSStays(t *testing.T) {
	files := map[string]string{".pg_service.conf": "[odd]\nreplication=false\nsslmode=require\n"}
	for _, tt := range []struct{ options, variables, want string }{
		{"sslrootcert=system", "PGSSLMODE=disable", "verify-full"},
		{"sslnegotiation=direct", "PGSSLMODE=prefer", "require"},
		{"sslnegotiation=direct", "PGSSLMODE=verify-full", "verify-full"},
		{"requiressl=1", "PGSSLMODE=prefer", "require"},
		{"sslmode=prefer&ssl=true", "", "require"},
		{"", "PGSERVICE=odd", "require"},
		{"sslmode=disable", "PGSSLROOTCERT=system PGREQUIRESSL=1", "disable"},
	} {
		setEnvironment(t, tt.variables, files)
		if o, err := ParseURL("postgres://u@h/d?" + tt.options); string(o.Server.SSLMode) != tt.want || err != nil {
			t.Errorf("%+v: %q, %v", tt, o.Server.SSLMode, err)
		}
	}
}

func TestURLDecides(t *testing.T) {
	files := map[string]string{".pg_service.conf": "[shop]\nhost=shop\nport=6000\ndbname=app\n[bad]\npassword s3cret\n[ twice ]\ndbname=a\ndbname=b\n"}
	for _, tt := range []struct{ url, variables, place, says string }{
		{"u@h/d", "PGHOST=a,b PGPORT=1,2 PGHOSTADDR=127.0.0.9 PGDATABASE=app PGGSSENCMODE=disable", "h:5432 d", ""},
		{"u@h/d?pgbouncer=true&pool=5", "PGSERVICE=shop", "h:5432 d", ""},
		{"u@h/d", "PGSERVICE=bad PGPORT=5432", "h:5432 d", ""},
		{"h/d", "PGSERVICE=shop", "h:5432 d", ""},
		{"u@h:5432/d", "PGPORT=x", "h:5432 d", ""},
		{"u@h/d", "PGPORT=6000", "h:6000 d", "PGPORT"},
		{"u@h:1,i/d", "PGPORT=6000", "h:1,i:6000 d", "PGPORT"},
		{"u@h,i:1/d", "PGPORT=2,3", "h:5432,i:1 d", ""},
		{"u@h?service=twice", "", "h:5432 b", "line 9"},
		{"u@h/d?service=twice", "", "h:5432 d", ""},
		{"u@h", "PGDATABASE=app", "h:5432 app", "PGDATABASE"},
		{"h", "PGUSER=ann", "h:5432 ann", "PGUSER"},
		{"u@h/d", "PGSSLCRL=/crl", "h:5432 d", "cannot enforce"},
		{"", "PGSERVICE=shop", "shop:6000 app", ""},
		{"h/d?service=bad", "", "", "line 6"},
		{"h/d?gssencmode=require", "", "", "cannot enforce"},
		{"h/d?channel_binding=s3cret", "", "", "must be one of"},
	} {
		setEnvironment(t, "PGUSER=u "+tt.variables, files) // in a container, the account may have no name
		place, said := "", ""
		if b, err := Open("postgres://"+tt.url, backend.Settings{Alert: func(msg string) { said += msg }}); err != nil {
			said = err.Error()
		} else {
			l := b.(backend.Locator).Locate("j")
			place = l[0].Value + " " + l[1].Value
		}
		if place != tt.place || !strings.Contains(said, tt.says) || tt.says == "" && said != "" || strings.Contains(said, "s3cret") {
			t.Errorf("%+v: the lock is at %q, and dlock says %q", tt, place, said)
		}
	}
}

// TestJobOptions checks that dlock adds to PGOPTIONS only if the job is read-only.
func TestJobOptions(t *testing.T) {
	for options, added := range map[string]string{"--timezone=UTC": "", "--default-transaction-read-only=on": " -c default_transaction_read_only=off"} {
		setEnvironment(t, "PGOPTIONS="+options, nil)
		if o, err := ParseURL("postgres://u@/d"); err != nil || o.Server.Options != options+added {
			t.Errorf("%s: %q, %v", options, o.Server.Options, err)
		}
	}
}

// TestLoginAtPgBouncer needs a second try for TLS, and another one for the password.
func TestLoginAtPgBouncer(t *testing.T) {
	bouncer := postgrestest.Start(t).TLSBouncer(t)
	setEnvironment(t, "PGPASSWORD=other", map[string]string{".pgpass": "*:*:*:*:" + postgrestest.Password})
	for _, mode := range []string{"allow", "prefer"} {
		if _, err := ask(t, use(t, "postgres://"+postgrestest.User+"@"+bouncer.Addr()+"/d?sslmode="+mode), who); err != nil {
			t.Errorf("%s: %v", mode, err)
		}
	}
}

// TestReloadStays reads a URL with a new user, but also with another server and database.
func TestReloadStays(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("CREATE ROLE d LOGIN PASSWORD 'old'")
	b := use(t, "postgres://d:old@"+server.Addr())
	moved := postgrestest.URL(fmt.Sprint("127.0.0.1:", daemon.FreePort(t)), "postgres")
	b.reloader.Read = func() (Options, error) { return ParseURL(moved) }
	s, err := b.connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s.end()
	server.Do("ALTER ROLE d PASSWORD 'new'")
	if got, err := ask(t, b, who); got != fmt.Sprint(server.Port, " dlock d") {
		t.Errorf("after the reload: %q, %v", got, err)
	}
}
