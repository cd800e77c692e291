// Package s3test starts real S3 servers for tests. Each keeps its objects in a directory, and ends with the test.
//
// The server is versitygw. With DLOCK_TEST_S3=minio or seaweedfs, it is the program minio or weed from PATH.
// With DLOCK_TEST_ANY_VERSION=1, a MinIO from PATH or conda-forge saves the time for building versitygw.
package s3test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration/goserver"
)

// The keys of the only user.
const (
	Access = "dlock"
	Secret = "s3cret"
)

const bucket = "locks"

// Server is one server on a loopback port, with one bucket.
type Server struct {
	*daemon.Daemon // the one that was started last

	t      testing.TB
	kind   string // DLOCK_TEST_S3
	minio  string // the program, if kind is minio
	port   int
	dir    string
	secret string
	args   []string
}

// Start starts a server, and returns when it answers.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	s := &Server{t: t, kind: os.Getenv("DLOCK_TEST_S3"), port: daemon.FreePort(t, 1, 2, 3, 4, 5, 6, 7), dir: daemon.Dir(t), secret: Secret, args: args}
	if s.kind == "minio" {
		s.minio = daemon.Find(t, "minio", "make test-versions")
	} else if path, ok := goserver.S3.Substitute(t); ok {
		s.kind = "minio"
		s.minio = path
	}
	if s.kind != "" {
		s.secret += "-key" // MinIO demands eight characters
	} else if err := os.MkdirAll(s.File(""), 0o755); err != nil {
		t.Fatal(err)
	}
	s.launch()
	return s
}

func (s *Server) launch() {
	s.t.Helper()
	command := s.command()
	program, args := daemon.WithoutVariables(variablePrefix[s.kind], command[0], command[1:]...)
	s.Daemon = daemon.Start(s.t, filepath.Join(s.dir, "log"), program, args...)
	backendtest.AwaitServer(s.t, "the S3 server", s.Daemon, s.ready)
}

// Restart kills the server if it lives, and starts it with the same port and data.
func (s *Server) Restart(...string) {
	s.t.Helper()
	s.Kill()
	s.launch()
}

// ChangeSecret restarts the server with another secret key.
func (s *Server) ChangeSecret(secret string) {
	s.t.Helper()
	s.secret = secret
	s.Restart()
}

// File returns the path of the file in which versitygw keeps an object.
func (s *Server) File(key string) string { return filepath.Join(s.dir, "data", bucket, key) }

// Addr returns host:port.
func (s *Server) Addr() string { return fmt.Sprint("127.0.0.1:", s.port) }

// URL returns the backend URL of a prefix.
func (s *Server) URL(prefix string) string {
	return fmt.Sprintf("s3://%s:%s@%s/%s?endpoint=http://%s", Access, s.secret, bucket, prefix, s.Addr())
}

// Program returns the path of versitygw. It is built once, which takes minutes, and kept in the user's cache directory.
func Program(t testing.TB) string {
	t.Helper()
	return filepath.Join(goserver.S3.Pinned(t), "versitygw")
}
