package backendtest

import (
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
)

// This file waits for a test server to start.

// AwaitServer waits until a server is ready. If it ends or takes too long, the test fails with the server's log.
func AwaitServer(t testing.TB, name string, server *daemon.Daemon, ready func() bool) {
	t.Helper()
	started := Poll(Patience, func() bool {
		select {
		case <-server.Exited():
			t.Fatalf("%s has ended: %s", name, server.Log())
		default:
		}
		return ready()
	})
	if !started {
		t.Fatalf("%s doesn't answer: %s", name, server.Log())
	}
}
