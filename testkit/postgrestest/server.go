// Package postgrestest starts real PostgreSQL servers for tests, with any setting, as a standby, and
// behind PgBouncer. All of it ends with the test.
package postgrestest

import (
	"bytes"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lib/pq"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration"
)

// User is a superuser with this password.
const (
	User     = "dlock"
	Password = "s3cret pass/word?#"

	// EscapedPassword is Password as it stands in a URL.
	EscapedPassword = "s3cret%20pass%2Fword%3F%23"
)

// install is the command that installs a missing server.
const install = "make test BACKEND=postgres"

// Server is one PostgreSQL server on a loopback port.
type Server struct {
	*daemon.Daemon // the process that was started last

	Port int
	Dir  string // with its files

	t        testing.TB
	settings []string
}

// Start starts a server with an empty database d, and returns when it answers. Settings are those of
// postgresql.conf, such as "max_connections=20".
func Start(t testing.TB, settings ...string) *Server {
	t.Helper()
	s := newServer(t, settings)
	// A kept copy is faster than another initdb.
	run(t, "cp", "-a", empty(t), s.file("data"))
	s.launch()
	return s
}

func newServer(t testing.TB, settings []string) *Server {
	integration.Needs(t, "postgres")
	s := &Server{t: t, Port: daemon.FreePort(t), Dir: dir(t), settings: settings}
	t.Cleanup(s.removeSegment)
	return s
}

// removeSegment removes the System V shared memory that a killed server leaves. The seventh line of its PID file has the
// key and the ID of the segment.
func (s *Server) removeSegment() {
	text, _ := os.ReadFile(s.file("data/postmaster.pid")) // a clean shutdown removes the file and the segment
	if lines := strings.Split(string(text), "\n"); len(lines) > 6 {
		if fields := strings.Fields(lines[6]); len(fields) == 2 {
			_ = exec.Command("ipcrm", "-m", fields[1]).Run() // fails if the segment is gone already
		}
	}
}

// empty returns a data directory with the user and the database of the tests.
func empty(t testing.TB) string {
	t.Helper()
	version, err := exec.Command(program(t, "postgres"), "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	return daemon.Cached(t, fmt.Sprintf("postgresql-gmt-%x", sha256.Sum256(version)), func(path string) error {
		work := dir(t)
		data, password := filepath.Join(work, "data"), filepath.Join(work, "password")
		if err := os.WriteFile(password, []byte(Password), 0o644); err != nil {
			return err
		}
		name, args := asServer(t, program(t, "initdb"), "--pgdata="+data, "--username="+User, "--pwfile="+password, "--auth=scram-sha-256",
			"--encoding=UTF8", "--locale=C.UTF-8", "--no-sync")
		if !bytes.Contains(version, []byte(") 10.")) {
			args = append(args, "--wal-segsize=1")
		}
		initdb := exec.Command(name, args...)
		initdb.Env = append(os.Environ(), "TZ=GMT") // the directory keeps its time zone, and only this one needs no tzdata
		if out, err := initdb.CombinedOutput(); err != nil {
			return fmt.Errorf("initdb: %w\n%s", err, out)
		}
		name, args = asServer(t, program(t, "postgres"), "--single", "-D", data, "postgres")
		create := exec.Command(name, args...)
		create.Stdin = strings.NewReader("CREATE DATABASE d\n")
		if out, err := create.CombinedOutput(); err != nil {
			return fmt.Errorf("creating the database: %w\n%s", err, out)
		}
		return exec.Command("cp", "-a", data, path).Run()
	})
}

// program returns the path of one of PostgreSQL's programs.
func program(t testing.TB, name string) string {
	t.Helper()
	return daemon.Find(t, name, install)
}

// nobody is the ID of a user and a group that every host has.
const nobody = "65534"

// asServer returns the command that runs a program as the user nobody, since the server refuses to run
// as root. The program gets none of the user's PG variables, and ends when the test dies.
func asServer(t testing.TB, program string, args ...string) (string, []string) {
	t.Helper()
	program, args = daemon.WithoutVariables("PG", program, args...)
	if os.Geteuid() != 0 {
		return program, args
	}
	as := []string{"--reuid=" + nobody, "--regid=" + nobody, "--clear-groups", "--pdeathsig=KILL", program}
	return daemon.Find(t, "setpriv", "apt-get install util-linux"), append(as, args...)
}

// dir makes a directory that the server may use.
func dir(t testing.TB) string {
	t.Helper()
	d := daemon.DirInMemory(t)
	if os.Geteuid() == 0 {
		run(t, "chown", nobody+":"+nobody, d)
	}
	return d
}

func run(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

func (s *Server) file(name string) string { return filepath.Join(s.Dir, name) }

// launch starts the process and waits until it answers. Processes of a server that was killed may
// still be ending, and keep the new one from starting.
func (s *Server) launch() {
	s.t.Helper()
	settings := slices.Concat([]string{
		"port=" + strconv.Itoa(s.Port), "listen_addresses=127.0.0.1", "unix_socket_directories=" + s.Dir, "max_connections=1000",
		"shared_buffers=16MB", "fsync=off", "max_wal_size=32MB", "log_min_messages=warning", "autovacuum_naptime=5min",
		"dynamic_shared_memory_type=mmap", // the default would leave files in /dev/shm when the server is killed
	}, s.settings)
	args := []string{"-D", s.file("data")}
	for _, setting := range settings {
		args = append(args, "-c", setting)
	}
	name, args := asServer(s.t, program(s.t, "postgres"), args...)
	var err error
	started := backendtest.Poll(backendtest.Patience, func() bool {
		if s.Daemon == nil || ended(s.Daemon) {
			s.Daemon = daemon.Start(s.t, s.file("log"), name, args...)
			s.t.Cleanup(s.killIfRunning)
		}
		time.Sleep(10 * time.Millisecond)
		err = s.Try("SELECT 1")
		return err == nil
	})
	if !started {
		const shown = 4096 // each attempt repeats the error
		log := s.Log()
		s.t.Fatalf("postgres doesn't answer: %v\n%s", err, log[max(0, len(log)-shown):])
	}
}

func ended(d *daemon.Daemon) bool {
	select {
	case <-d.Exited():
		return true
	default:
		return false
	}
}

// Restart kills the server if it lives, and starts it on the same port and data with these settings
// added.
func (s *Server) Restart(settings ...string) {
	s.t.Helper()
	s.Kill()
	s.settings = slices.Concat(s.settings, settings)
	s.launch()
}

// Stop freezes the server. Each connection has its own process.
func (s *Server) Stop() {
	s.Daemon.Stop()
	s.signalSessions(syscall.SIGSTOP)
}

// Cont lets a frozen server continue.
func (s *Server) Cont() {
	s.signalSessions(syscall.SIGCONT)
	s.Daemon.Cont()
}

// Kill ends the server with SIGKILL, and its sessions.
func (s *Server) Kill() {
	s.Daemon.Stop() // so that it starts no more sessions
	s.signalSessions(syscall.SIGKILL)
	s.Daemon.Kill()
}

// killIfRunning leaves no child of the server alive. Before PostgreSQL 15, one of them would write its statistics
// while the directory is being removed.
func (s *Server) killIfRunning() {
	if !ended(s.Daemon) {
		s.Kill()
	}
}

func (s *Server) signalSessions(signal syscall.Signal) {
	pid := strconv.Itoa(s.PID())
	children, _ := os.ReadFile(filepath.Join("/proc", pid, "task", pid, "children")) // it may have ended
	for child := range strings.FieldsSeq(string(children)) {
		if n, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(n, signal) // it may have ended
		}
	}
}

// Standby starts a read-only copy of the server, with these settings added. With "primary_conninfo=" it
// does not follow the server.
func (s *Server) Standby(settings ...string) *Server {
	s.t.Helper()
	c := newServer(s.t, slices.Concat(s.settings, settings))
	name, args := asServer(s.t, program(s.t, "pg_basebackup"), "--pgdata="+c.file("data"), "--write-recovery-conf", "--checkpoint=fast", "--no-sync",
		"--dbname="+s.dsn("d"))
	run(s.t, name, args...)
	c.launch()
	return c
}

// Addr returns host:port.
func (s *Server) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.Port)) }

// URL returns the URL of a database, for dlock. Clear PGSERVICE and PGHOSTADDR before you give it to lib/pq, which prefers them.
func (s *Server) URL(database string) string { return URL(s.Addr(), database) }

// URL returns the URL of a database that is reached at addr.
func URL(addr, database string) string {
	return fmt.Sprintf("postgres://%s:%s@%s/%s", User, EscapedPassword, addr, database)
}

func (s *Server) dsn(database string) string {
	return fmt.Sprintf("host=127.0.0.1 port=%d user=%s password='%s' dbname=%s sslmode=disable", s.Port, User, Password, database)
}

// Database makes a database.
func (s *Server) Database(name string) {
	s.t.Helper()
	if create := `CREATE DATABASE "` + name + `"`; s.Try(create+" STRATEGY file_copy") != nil { // the only way before PostgreSQL 15
		s.Do(create)
	}
}

// Do runs statements in the database d, which must succeed.
func (s *Server) Do(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		if err := s.Try(statement); err != nil {
			s.t.Fatalf("%s: %v", statement, err)
		}
	}
}

// Try runs a statement in the database d.
func (s *Server) Try(statement string) error {
	db, err := s.open()
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.Exec(statement)
	return err
}

// open uses no connection string, because lib/pq would let the user's PGSERVICE or PGHOSTADDR override it.
func (s *Server) open() (*sql.DB, error) {
	connector, err := pq.NewConnectorConfig(pq.Config{
		Host: "127.0.0.1", Port: uint16(s.Port), User: User, Password: Password, Database: "d",
		SSLMode: pq.SSLModeDisable, ConnectTimeout: 5 * time.Second, ClientEncoding: "UTF8", Datestyle: "ISO, MDY",
		MinProtocolVersion: pq.ProtocolVersion30, MaxProtocolVersion: pq.ProtocolVersion30,
	})
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

// Number runs a query in the database d, and returns its only value.
func (s *Server) Number(query string) (n int) {
	s.t.Helper()
	db, err := s.open()
	if err == nil {
		defer db.Close()
		err = db.QueryRow(query).Scan(&n)
	}
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		s.t.Fatalf("%s: %v", query, err)
	}
	return n
}
