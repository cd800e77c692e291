package mysql

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// open returns the Backend for a URL.
func open(t testing.TB, address, namespace string) *Backend {
	t.Helper()
	opts, err := ParseURL(address)
	if err != nil {
		t.Fatal(err)
	}
	opts.Namespace = namespace
	return New(opts)
}

// modes are the options that select each mode.
var modes = []string{"mode=table", "mode=pessimistic"}

// patient waits for a paused server, as with a long connect_timeout. A try that gives up closes its connection. Unless it has
// taken the lock, that costs the waiter its place in the queue.
type patient struct{ *Backend }

func (p patient) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	req.Connect = backendtest.Patience
	return p.Backend.Acquire(ctx, req)
}

func TestConformance(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	var databases atomic.Int32
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			backendtest.Run(t, "dlock", func(t *testing.T) backendtest.Service {
				name := fmt.Sprint("db", databases.Add(1))
				server.Database(name)
				address := server.URL(name) + "?" + mode
				return backendtest.Service{
					Dial:  func(namespace string) backend.Backend { return patient{open(t, address, namespace)} },
					Crash: func(_ backend.Backend, h backend.Hold) { crash(h) },
					DialVia: func(via func(string) string) backend.Backend {
						return open(t, strings.Replace(address, server.Addr(), via(server.Addr()), 1), "dlock")
					},
					Wipe: func() { server.Do("DROP TABLE " + name + ".dlock_lock") },
					Newer: func(lock string) {
						conn := server.Conn(name)
						defer conn.Close()
						conn.Do("ALTER TABLE dlock_lock ADD COLUMN later INT") // a transaction gives way to it
						conn.Do(`UPDATE dlock_lock SET holders = REPLACE(holders, '"version":1', '"version":99') WHERE name = '` + lock + "'")
					},
					InLine: func(lock string, n int) {
						b := open(t, address, "dlock")
						defer b.Close()
						backendtest.Eventually(t, "the waiters wait on the server", func() bool { return b.standing(t, lock) == n })
					},
					Fallback: oneSleep,
				}
			})
		})
	}
}

// standing counts the waiters whose statements wait on the server.
func (b *Backend) standing(t testing.TB, lock string) (n int) {
	err := b.with(t.Context(), func(_ context.Context, s *session) error {
		list, err := s.processes(t.Context(), "STATE LIKE ?", "User %")
		for _, p := range list {
			if strings.HasPrefix(p.state, "User ") && strings.HasPrefix(p.statement, "SELECT /* "+noteMark+b.lockID(lock).queueLock) {
				n++
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}
