// Package mysqltest starts real servers for tests: MySQL if its mysqld comes first on PATH, and otherwise MariaDB.
// They may have any options, and a clock
// that the test sets. They end with the test.
package mysqltest

import (
	"context"
	"crypto/sha256"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
)

// User has all rights. Password is its password.
const (
	User     = "dlock"
	Password = "s3cret pass/word?#"
)

// install is the command to type if the server is missing.
const install = "make test BACKEND=mysql"

// Server is one server on a loopback port and a Unix socket.
type Server struct {
	*daemon.Daemon // since the last start

	Port int
	Dir  string // contains its files

	t     testing.TB
	args  []string
	clock *daemon.Clock // nil for the real time
}

// Start starts a server with an empty data directory, and returns when it answers. Options of
// mariadbd, such as "--wait-timeout=3", replace the defaults.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	return start(t, nil, args)
}

// StartWithClock starts a server whose wall clock the test can set.
func StartWithClock(t testing.TB, args ...string) (*Server, *daemon.Clock) {
	t.Helper()
	c := daemon.NewClock(t)
	return start(t, c, args), c
}

func start(t testing.TB, clock *daemon.Clock, args []string) *Server {
	t.Helper()
	for range 10 {
		s := &Server{t: t, Port: daemon.FreePort(t), Dir: daemon.DirInMemory(t), args: args, clock: clock}
		s.install()
		err := s.launch()
		if err == nil {
			return s
		}
		if !errors.Is(err, errPortTaken) {
			t.Fatal(err)
		}
	}
	t.Fatal("mariadbd: each port was taken before it could use it")
	panic("unreachable")
}

// install creates the data directory. It copies one that is kept, since a new one takes
// seconds.
func (s *Server) install() {
	s.t.Helper()
	f := findFlavor(s.t)
	empty := daemon.Cached(s.t, fmt.Sprintf("%s-%x", f.name, sha256.Sum256(f.version(s.t))), func(path string) error {
		return f.initialize(path, s.Dir)
	})
	if err := os.CopyFS(s.file("data"), os.DirFS(empty)); err != nil {
		s.t.Fatal(err)
	}
	users := fmt.Sprintf("CREATE DATABASE IF NOT EXISTS d;\nCREATE USER IF NOT EXISTS %s@'%%' IDENTIFIED BY '%s';\nGRANT ALL ON *.* TO %s@'%%' WITH GRANT OPTION;\n",
		User, Password, User)
	if err := os.WriteFile(s.file("init.sql"), []byte(users), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// common returns the options of both programs.
func common(data string) []string {
	return []string{"--no-defaults", "--datadir=" + data}
}

func (s *Server) file(name string) string { return filepath.Join(s.Dir, name) }

var errPortTaken = errors.New("mariadbd: the port is taken")

// launch starts the process and waits until it answers.
func (s *Server) launch() error {
	s.t.Helper()
	f := findFlavor(s.t)
	program := f.server
	args := slices.Concat(common(s.file("data")), []string{
		"--tmpdir=" + s.Dir, "--port=" + strconv.Itoa(s.Port), "--bind-address=127.0.0.1", "--socket=" + s.Socket(), "--pid-file=" + s.file("pid"),
		"--init-file=" + s.file("init.sql"), "--skip-name-resolve", "--innodb-buffer-pool-size=16M",
		"--max-connections=2000", "--performance-schema=OFF", "--key-buffer-size=1M",
	}, f.args, s.args)
	if os.Geteuid() == 0 { // MariaDB's installer must not get this option, or it takes over a directory of the host's server
		args = append(args, "--user=root")
	}
	if s.clock != nil {
		program, args = s.clock.Under(program, args)
	}
	s.Daemon = daemon.Start(s.t, s.file("log"), program, args...)
	for deadline := time.Now().Add(backendtest.Patience); ; time.Sleep(10 * time.Millisecond) {
		select {
		case <-s.Daemon.Exited():
			return s.whyExited()
		default:
		}
		if s.answers() {
			return nil
		}
		if time.Now().After(deadline) {
			return errors.New("mariadbd does not answer: " + s.Log())
		}
	}
}

// answers reports whether the server runs and has created the users.
func (s *Server) answers() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c, err := s.dial(ctx, "d", User, Password)
	if err != nil {
		return false
	}
	c.Close()
	return true
}

func (s *Server) whyExited() error {
	if log := s.Log(); !strings.Contains(log, "Address already in use") {
		return errors.New("mariadbd ended: " + log)
	}
	return errPortTaken
}

// Addr returns host:port.
func (s *Server) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.Port)) }

// Socket returns the path of the Unix socket.
func (s *Server) Socket() string { return s.file("sock") }

// URL returns the URL of a database, without options.
func (s *Server) URL(database string) string {
	return fmt.Sprintf("mysql://%s:%s@%s/%s", User, EscapedPassword, s.Addr(), database)
}

// EscapedPassword is the Password for a URL.
const EscapedPassword = "s3cret%20pass%2Fword%3F%23"

// Database creates a database.
func (s *Server) Database(name string) {
	s.t.Helper()
	s.Do("CREATE DATABASE `" + name + "`")
}

// Restart kills the server if it runs, and starts it again with the same port and data, and with
// these additional options.
func (s *Server) Restart(args ...string) {
	s.t.Helper()
	s.Kill()
	s.args = slices.Concat(s.args, args)
	if err := s.launch(); err != nil {
		s.t.Fatal(err)
	}
}

// Conn is a connection of a test.
type Conn struct {
	t    testing.TB
	conn driver.Conn
}

func (s *Server) dial(ctx context.Context, database, user, password string) (driver.Conn, error) {
	cfg := mysql.NewConfig()
	cfg.User, cfg.Passwd, cfg.Net, cfg.Addr, cfg.DBName = user, password, "unix", s.Socket(), database
	cfg.Logger, cfg.InterpolateParams = &mysql.NopLogger{}, true
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, err
	}
	return connector.Connect(ctx)
}

// Conn connects to a database until the test ends.
func (s *Server) Conn(database string) *Conn {
	s.t.Helper()
	return s.connect(database, User, Password)
}

// RootConn returns a connection as root, which has all rights.
func (s *Server) RootConn() *Conn {
	s.t.Helper()
	return s.connect("d", "root", "")
}

func (s *Server) connect(database, user, password string) *Conn {
	s.t.Helper()
	c, err := s.dial(s.t.Context(), database, user, password)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	return &Conn{s.t, c}
}

// Do runs statements on a new connection.
func (s *Server) Do(statements ...string) {
	s.t.Helper()
	c := s.Conn("d")
	defer c.Close()
	for _, statement := range statements {
		c.Do(statement)
	}
}

// Close closes the connection.
func (c *Conn) Close() { c.conn.Close() }

// Do runs a statement, which must succeed.
func (c *Conn) Do(statement string) {
	c.t.Helper()
	if err := c.Try(statement); err != nil {
		c.t.Fatalf("%s: %v", statement, err)
	}
}

// Try runs a statement.
func (c *Conn) Try(statement string) error {
	_, err := c.conn.(driver.ExecerContext).ExecContext(context.Background(), statement, nil)
	return err
}

// Rows runs a query and returns its rows as text. NULL becomes "".
func (c *Conn) Rows(query string) [][]string {
	c.t.Helper()
	rows, err := c.conn.(driver.QueryerContext).QueryContext(context.Background(), query, nil)
	if err != nil {
		c.t.Fatalf("%s: %v", query, err)
	}
	defer rows.Close()
	var all [][]string
	for {
		row := make([]driver.Value, len(rows.Columns()))
		err := rows.Next(row)
		if err == io.EOF {
			return all
		}
		if err != nil {
			c.t.Fatalf("%s: %v", query, err)
		}
		var texts []string
		for _, v := range row {
			switch x := v.(type) {
			case nil:
				texts = append(texts, "")
			case []byte:
				texts = append(texts, string(x))
			default:
				texts = append(texts, fmt.Sprint(x))
			}
		}
		all = append(all, texts)
	}
}

// One runs a query that returns one value.
func (c *Conn) One(query string) string {
	c.t.Helper()
	rows := c.Rows(query)
	if len(rows) != 1 || len(rows[0]) != 1 {
		c.t.Fatalf("%s: %q, want one value", query, rows)
	}
	return rows[0][0]
}

// Number is One as a number.
func (c *Conn) Number(query string) int {
	c.t.Helper()
	n, err := strconv.Atoi(c.One(query))
	if err != nil {
		c.t.Fatalf("%s: %v", query, err)
	}
	return n
}
