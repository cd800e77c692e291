package postgres

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/daemon"
	"github.com/dlock/dlock/backend/backendtest/postgrestest"
)

func FuzzParseURL(f *testing.F) {
	f.Setenv("PGUSER", "u") // in a container, the account may have no name
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

func TestParseURL(t *testing.T) {
	setEnvironment(t, "PGUSER=u", nil) // in a container, the account may have no name
	for raw, want := range map[string]string{
		"postgres://u:p@h/d":                 "postgres://h:5432/d",
		"postgresql://u@h1,h2:5433/d":        "postgres://h1:5432,h2:5433/d",
		"postgres://h/d?advisory=hashtext":   "postgres://h:5432/d?advisory=hashtext",
		"postgres:///d?host=/run/postgresql": "postgres:///d?host=/run/postgresql",
		"postgres://h/d?advisory=x":          "",
		"postgres://h/d/e":                   "",
		"postgres://h/d?host=/run":           "",
		"postgres://h/d?sslmode=maybe":       "",
		"postgres://h/d?ca=/etc/ca.pem":      "",
	} {
		o, err := ParseURL(raw)
		if want == "" && err == nil || want != "" && (err != nil || o.address() != want) {
			t.Errorf("%s: %s, %v; want %q", raw, o.address(), err, want)
		}
	}
}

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
	t.Parallel()
	dir, err := os.MkdirTemp("", "dlock")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	stranger := filepath.Join(dir, "stranger")
	daemon.Certificate(t, stranger, key)
	daemon.Certificate(t, cert, key)
	if os.Geteuid() == 0 { // the server runs as another user
		if out, err := exec.Command("chown", "-R", "postgres", dir).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	server := postgrestest.Start(t, "ssl=on", "ssl_cert_file="+cert, "ssl_key_file="+key)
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
