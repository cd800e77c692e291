//go:build testall

package postgres

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/postgrestest"
)

// serverDir returns a directory for the files of a server. Call handOver once they are written.
func serverDir(t *testing.T) (dir string, handOver func()) {
	t.Helper()
	dir = daemon.Dir(t)
	return dir, func() {
		t.Helper()
		if os.Geteuid() != 0 { // otherwise the server runs as another user
			return
		}
		if out, err := exec.Command("chown", "-R", "nobody", dir).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
}

// Without sslmode, dlock repeats a failed login without TLS. That refusal must not hide the first one.
func TestVersionsForcedTLSShowsTheCause(t *testing.T) {
	dir, handOver := serverDir(t)
	cert, key, stranger, rules := filepath.Join(dir, "cert"), filepath.Join(dir, "key"), filepath.Join(dir, "stranger"), filepath.Join(dir, "hba")
	daemon.Certificate(t, stranger, key)
	daemon.Certificate(t, cert, key)
	lines := []string{
		"local all all trust", "host all " + postgrestest.User + " 127.0.0.1/32 trust", "host all anyway 127.0.0.1/32 md5", "hostnossl all plain 127.0.0.1/32 md5",
		"hostssl all certified 127.0.0.1/32 cert", "hostssl all job,disabled 127.0.0.1/32 md5", "hostnossl all job 127.0.0.1/32 reject",
	}
	if err := os.WriteFile(rules, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	handOver()
	server := postgrestest.Start(t, "ssl=on", "ssl_cert_file="+cert, "ssl_key_file="+key, "ssl_ca_file="+cert, "hba_file="+rules)
	server.Do("CREATE USER job PASSWORD 'pw'", "CREATE USER plain PASSWORD 'pw'", "CREATE USER certified", "CREATE ROLE disabled PASSWORD 'pw'", "CREATE ROLE anyway PASSWORD 'pw'")
	setEnvironment(t, "", nil)
	for _, tt := range []struct{ login, options, says string }{
		{"disabled:pw", "", "not permitted to log in"},
		{"anyway:pw", "", "not permitted to log in"},
		{"certified", "", "requires a valid client certificate"},
		{"job:pw", "?sslrootcert=" + stranger, "unknown authority"},
		{"job:wrong", "", "refuses this user name or password"},
		{"plain:wrong", "", "refuses this user name or password"},
	} {
		_, err := use(t, "postgres://"+tt.login+"@"+server.Addr()+"/d"+tt.options).connect(t.Context())
		if !errors.Is(err, backend.ErrDenied) || !refused(err) || strings.Count(err.Error(), tt.says) != 1 || strings.Contains(err.Error(), "\n") {
			t.Errorf("%+v: %v", tt, err)
		}
	}

	bouncer := server.TLSBouncer(t)
	_, err := use(t, bouncer.URL("d")+"?sslrootcert="+stranger).connect(t.Context())
	if !backend.Retryable(err) || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("PgBouncer: %v", err)
	}
}
