//go:build testall

package mysql

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/relay"
)

// TestMissingRight checks that a user who lacks one right is refused at once, learns which one it
// is, and leaves no lock behind that nobody can release.
func TestMissingRight(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	conn := server.Conn("d")
	conn.Do(ddl)
	rights := []string{"SELECT", "INSERT", "UPDATE"}
	for _, missing := range rights {
		user := "no" + strings.ToLower(missing)
		conn.Do("CREATE USER " + user + "@'%' IDENTIFIED BY 'x'")
		for _, right := range rights {
			if right != missing {
				conn.Do("GRANT " + right + " ON d.* TO " + user + "@'%'")
			}
		}
		for _, options := range modes {
			b := use(t, "mysql://"+user+":x@"+server.Addr()+"/d?"+options)
			for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
				_, err := b.Acquire(t.Context(), backendtest.Request("j", mode))
				if !errors.Is(err, backend.ErrDenied) || !strings.Contains(err.Error(), missing+")") && !strings.Contains(err.Error(), missing+",") {
					t.Errorf("without %s, %s, %v: %v", missing, options, mode, err)
				}
				if conn.Number("SELECT COUNT(*) FROM dlock_lock") > 0 {
					t.Errorf("without %s, %s, %v: a row is left behind", missing, options, mode)
					conn.Do("DELETE FROM dlock_lock")
				}
			}
		}
	}
	// Without DELETE, dlock cannot delete old rows, but works.
	conn.Do("CREATE USER nodelete@'%' IDENTIFIED BY 'x'")
	conn.Do("GRANT SELECT, INSERT, UPDATE ON d.* TO nodelete@'%'")
	for _, options := range modes {
		b := use(t, "mysql://nodelete:x@"+server.Addr()+"/d?"+options)
		h := backendtest.MustAcquire(t, b, exclusive("j"))
		if _, err := h.Renew(t.Context()); err != nil {
			t.Errorf("without DELETE, %s: %v", options, err)
		}
		backendtest.MustRelease(t, h)
	}
}

// TestRefusalIsTold checks that a waiter learns why the server refuses, and when it works again.
func TestRefusalIsTold(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	server.Do(ddl, "CREATE USER job@'%' IDENTIFIED BY 'x'", "GRANT SELECT, INSERT, UPDATE ON d.* TO job@'%'")
	conn := server.RootConn()
	for _, refusal := range []struct{ begin, end, says string }{
		{"SET GLOBAL read_only = 1", "SET GLOBAL read_only = 0", "is read-only"},
		{"LOCK TABLES dlock_lock WRITE", "UNLOCK TABLES", "another program has locked the row"},
	} {
		conn.Do(refusal.begin)
		told := make(chan error, 1000)
		req := exclusive("j")
		req.Failed = func(err error) { told <- err }
		w := backendtest.Acquire(t, use(t, "mysql://job:x@"+server.Addr()+"/d"), req)
		if err := backendtest.Receive(t, told, "the refusal"); err == nil || !strings.Contains(err.Error(), refusal.says) {
			t.Errorf("%s: %v, want %q", refusal.begin, err, refusal.says)
		}
		conn.Do(refusal.end)
		backendtest.MustRelease(t, w.Hold(t))
		last := errors.New("nothing was told")
		for len(told) > 0 {
			last = <-told
		}
		if last != nil {
			t.Errorf("%s: the last word is %v", refusal.begin, last)
		}
	}
}

// TestPasswordChanges checks that a holder and a waiter go on when the server's password changes
// and the file with the new one follows.
func TestPasswordChanges(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	r := relay.New(t, server.Addr())
	server.Do("CREATE USER job@'%' IDENTIFIED BY 'one'", "GRANT SELECT, INSERT, UPDATE, CREATE ON d.* TO job@'%'")
	var password atomic.Value
	password.Store("one")
	read := func() (Options, error) {
		return ParseURL("mysql://job:" + password.Load().(string) + "@" + r.Addr() + "/d")
	}
	dial := func() *Backend {
		opts, err := read()
		if err != nil {
			t.Fatal(err)
		}
		opts.Reload = read
		b := New(opts)
		t.Cleanup(func() { b.Close() })
		return b
	}
	holder := keep(t, dial(), leaseOf("j", backendtest.Exclusive, 15*time.Second))
	waiter := backendtest.Wait(t, dial(), exclusive("j"))
	server.Do("ALTER USER job@'%' IDENTIFIED BY 'two'")
	_, err := dial().Acquire(t.Context(), exclusive("k"))
	if !errors.Is(err, backend.ErrDenied) {
		t.Errorf("a new process with the old password: %v", err)
	}
	r.Cut()
	holder.fails(t)
	waiter.StillWaits(t)
	password.Store("two")
	holder.renews(t)
	holder.release(t)
	backendtest.MustRelease(t, waiter.Hold(t))
}

// TestCertificateChanges checks that a holder goes on when the server gets a certificate of another
// authority, whose own is in the file that the URL names.
func TestCertificateChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	daemon.Certificate(t, cert, key)
	server := mysqltest.Start(t, "--ssl-cert="+cert, "--ssl-key="+key)
	r := relay.New(t, server.Addr())
	optionFile := filepath.Join(dir, "my.cnf")
	if err := os.WriteFile(optionFile, []byte("[client]\nssl-ca="+cert+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	url := through(r.Addr(), "server-name=localhost&ca="+cert)
	command, err := Open(url, backend.Settings{Reread: func() (string, error) { return url, nil }})
	if err != nil {
		t.Fatal(err)
	}
	defer command.Close()
	program, err := Open(through(r.Addr(), "defaults-file="+optionFile), backend.Settings{})
	if err := errors.Join(err, os.Remove(optionFile)); err != nil { // a Go program only reads the TLS files again
		t.Fatal(err)
	}
	defer program.Close()
	holds := []backend.Hold{backendtest.MustAcquire(t, command, exclusive("j")), backendtest.MustAcquire(t, program, exclusive("k"))}
	daemon.Certificate(t, cert, key)
	server.Do("FLUSH SSL")
	r.Cut()
	for _, h := range holds {
		backendtest.Eventually(t, "a renewal", func() bool {
			_, err := h.Renew(t.Context())
			return err == nil
		})
		backendtest.MustRelease(t, h)
	}
}
