package postgrestest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
)

// Bouncer is a PgBouncer in transaction mode.
type Bouncer struct {
	*daemon.Daemon // the process that was started last

	Port int
	t    testing.TB
	dir  string // with its files
}

// Bouncer starts a PgBouncer for all databases of the server. It shares few connections among its clients.
func (s *Server) Bouncer(t testing.TB) *Bouncer {
	t.Helper()
	return s.bouncer(t, "")
}

// TLSBouncer is like Bouncer, but its clients must use TLS.
func (s *Server) TLSBouncer(t testing.TB) *Bouncer {
	t.Helper()
	files := dir(t)
	cert, key := filepath.Join(files, "cert"), filepath.Join(files, "key")
	daemon.Certificate(t, cert, key)
	for _, path := range []string{cert, key} {
		if err := os.Chmod(path, 0o644); err != nil { // PgBouncer may run as another user
			t.Fatal(err)
		}
	}
	return s.bouncer(t, fmt.Sprintf("client_tls_sslmode = require\nclient_tls_cert_file = %s\nclient_tls_key_file = %s\n", cert, key))
}

func (s *Server) bouncer(t testing.TB, more string) *Bouncer {
	t.Helper()
	b := &Bouncer{Port: daemon.FreePort(t), t: t, dir: dir(t)}
	settings := fmt.Sprintf(`[databases]
* = host=127.0.0.1 port=%d
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = plain
auth_file = %s
pool_mode = transaction
default_pool_size = 5
max_client_conn = 2000
`, s.Port, b.Port, b.file("users"))
	for name, text := range map[string]string{"settings": settings + more, "users": fmt.Sprintf("%q %q\n", User, Password)} {
		if err := os.WriteFile(b.file(name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	b.launch()
	return b
}

func (b *Bouncer) file(name string) string { return filepath.Join(b.dir, name) }

func (b *Bouncer) launch() {
	b.t.Helper()
	name, args := asServer(b.t, daemon.Find(b.t, "pgbouncer", "make test-all BACKEND=postgres"), b.file("settings"))
	b.Daemon = daemon.Start(b.t, b.file("log"), name, args...)
	backendtest.AwaitServer(b.t, "PgBouncer", b.Daemon, func() bool {
		conn, err := net.Dial("tcp", b.Addr())
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// Restart kills the PgBouncer and starts it again. It accepts no settings.
func (b *Bouncer) Restart(...string) {
	b.t.Helper()
	b.Kill()
	b.launch()
}

// Addr returns host:port.
func (b *Bouncer) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(b.Port)) }

// URL returns the URL of a database behind the PgBouncer.
func (b *Bouncer) URL(database string) string { return URL(b.Addr(), database) }
