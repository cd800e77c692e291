//go:build testall

package postgres

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// TestEnvironment takes everything from PGHOST and its relatives, ~/.pgpass and a service file, as psql does.
func TestEnvironment(t *testing.T) {
	server := postgrestest.Start(t)
	dir := t.TempDir()
	host, port, _ := strings.Cut(server.Addr(), ":")
	passfile, services := filepath.Join(dir, "pgpass"), filepath.Join(dir, "services")
	for name, text := range map[string]string{
		passfile: strings.Join([]string{host, port, "*", postgrestest.User, postgrestest.Password}, ":") + "\n",
		services: "[locks]\nhost=" + host + "\nport=" + port + "\nuser=" + postgrestest.User + "\ndbname=d\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PGPASSFILE", passfile)
	t.Setenv("PGSERVICEFILE", services)
	backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, "postgres://?service=locks"), exclusive("j")))

	for name, value := range map[string]string{"PGCONNECT_TIMEOUT": "20", "PGHOST": host, "PGPORT": port, "PGUSER": postgrestest.User, "PGDATABASE": "d"} {
		t.Setenv(name, value)
	}
	backendtest.MustRelease(t, backendtest.MustAcquire(t, use(t, "postgres://"), exclusive("j")))
}

func TestOneConnectionWithoutTLS(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "log_connections=on")
	connections := func() int {
		text, err := os.ReadFile(filepath.Join(server.Dir, "log"))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(text), "connection received")
	}
	before := connections()
	if _, err := use(t, server.URL("d")).Inspect(t.Context(), "j"); err != nil {
		t.Fatal(err)
	}
	if n := connections() - before; n != 1 {
		t.Errorf("%d connections for one client", n)
	}
	if _, err := use(t, server.URL("d")+"?sslmode=require").Inspect(t.Context(), "j"); err == nil {
		t.Error("sslmode=require connects without TLS")
	}
}

func TestVersionsSocket(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	address := fmt.Sprintf("%s?host=%s&port=%d", postgrestest.URL("", "d"), server.Dir, server.Port)
	b := use(t, address)
	if got, err := ask(t, b, "SELECT inet_client_addr() IS NULL"); got != "t" {
		t.Errorf("the connection does not use the socket: %v", err)
	}
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	waiter := backendtest.Wait(t, use(t, address), exclusive("j"))
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, waiter.Hold(t))
}

// TestVersionsTLS connects in each mode, and waits for a notification through TLS.
func TestVersionsTLS(t *testing.T) {
	dir, handOver := serverDir(t)
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	stranger := filepath.Join(dir, "stranger")
	daemon.Certificate(t, stranger, key)
	daemon.Certificate(t, cert, key)
	handOver()
	server := postgrestest.Start(t, "ssl=on", "ssl_cert_file="+cert, "ssl_key_file="+key)
	setEnvironment(t, "", nil) // the user may have ~/.postgresql/root.crt
	misnamed := postgrestest.URL(fmt.Sprint("other:", server.Port), "d") + "?hostaddr=127.0.0.1&"
	withBinding := "t"
	if server.Number("SHOW server_version_num") < 110000 {
		withBinding = "" // the server cannot do it, so dlock must refuse
	}
	for options, want := range map[string]string{
		"": "t", "sslmode=disable": "f", "sslmode=allow": "f", "ssl=true&channel_binding=require": withBinding, "sslrootcert=" + stranger: "f",
		"sslmode=verify-ca&sslrootcert=" + cert: "t", "sslmode=verify-full&sslrootcert=" + cert: "", "sslmode=require&sslrootcert=" + stranger: "",
		"sslmode=verify-ca": "", "sslrootcert=system": "", "sslmode=disable&channel_binding=require": "", "require_auth=md5": "",
	} {
		if got, err := ask(t, use(t, misnamed+options), "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"); got != want {
			t.Errorf("%q: encrypted is %q, want %q: %v", options, got, want, err)
		}
	}
	address := server.URL("d") + "?sslmode=verify-full&sslrootcert=" + cert
	b := use(t, address)
	h := backendtest.MustAcquire(t, b, exclusive("j"))
	waiter := backendtest.Wait(t, use(t, address), exclusive("j"))
	if n := server.Number("SELECT count(*) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE ssl AND application_name = 'dlock'"); n == 0 {
		t.Error("no connection uses TLS")
	}
	if b.pooled.Load() {
		t.Error("the server looks like a pooler")
	}
	backendtest.MustRelease(t, h)
	backendtest.MustRelease(t, waiter.Hold(t))
}

// ask returns the only value of a query.
func ask(t *testing.T, b *Backend, query string) (answer string, err error) {
	err = b.with(t.Context(), func(_ context.Context, s *session) error {
		answer, err = queryRow(t.Context(), s, decodeText, query)
		return err
	})
	return answer, err
}

const who = "SELECT concat_ws(' ', current_setting('port'), current_user, current_database())"

// TestVersionsPsql gives the same URLs, variables and files to dlock and to psql.
func TestVersionsPsql(t *testing.T) {
	psql := daemon.Find(t, "psql", "make test BACKEND=postgres")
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
