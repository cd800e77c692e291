//go:build testall

package mysql

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// A server never blocks 127.0.0.1. But for any other host, it would count each aborted connection whose address it has learned.
func TestVersionsPauseBlocksNoHost(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	admin, b := server.RootConn(), use(t, server.URL("d"))
	status := func(name string) int {
		n, err := strconv.Atoi(admin.Rows("SHOW GLOBAL STATUS LIKE '" + name + "'")[0][1])
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	abortedBefore := status("Aborted_connects")

	const connections = 20
	server.Stop()
	for range connections {
		backendtest.Eventually(t, "a connection without a greeting", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			s, err := b.logIn(ctx, b.config(b.opts.Database))
			if err == nil { // the signal was still on its way
				s.close()
			}
			return s.net.Conn != nil && s.net.version == ""
		})
	}
	server.Cont()

	backendtest.Eventually(t, "the server gets to the connections, and can't tell their host", func() bool {
		return status("Aborted_connects")-abortedBefore >= connections && status("Connection_errors_peer_address") >= connections
	})
}
