//go:build testall

package testscripts

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/redistest"
)

// TestRedisWithoutMemoryIsAnAlarm posts to a URL. The check first waits for the end of the outage, as a job would.
func TestRedisWithoutMemoryIsAnAlarm(t *testing.T) {
	integration.NeedsRoot(t)
	integration.NeedsNamespaces(t) // a mount namespace keeps the default directory of locks untouched
	t.Parallel()
	server := redistest.Start(t)
	inbox := make(chan string, 10)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		inbox <- string(body)
	}))
	defer receiver.Close()
	if out, err := dlock("", server.URL(), "run", "--once-per=1d", "nightly", "false").CombinedOutput(); err == nil {
		t.Fatalf("the job has not failed: %s", out)
	}
	redistest.Do(t, server.Client(), "config", "set", "maxmemory", "1")
	const check = `mount -t tmpfs none /var/lib && dlock -b "$0" inspect --check --notify "$1"`
	if out, err := exec.Command("unshare", "-m", "sh", "-c", check, server.URL(), receiver.URL).CombinedOutput(); err != nil || len(out) > 0 || len(inbox) != 1 {
		t.Fatalf("%d messages, %v: %s", len(inbox), err, out)
	}
	if message := <-inbox; !strings.Contains(message, "is out of memory") || !strings.Contains(message, "\nnightly: failed") {
		t.Error(message)
	}
}
