//go:build testall

package testscripts

import (
	"bytes"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

func startThree(t *testing.T) (servers []*redistest.Server, url string) {
	var addrs []string
	for range 3 {
		s := redistest.Start(t)
		servers, addrs = append(servers, s), append(addrs, s.Addr())
	}
	return servers, "redlock://" + strings.Join(addrs, ",")
}

func periodsOn(t *testing.T, s *redistest.Server) int {
	return len(s.Client().Keys(t.Context(), "*:d:period").Val())
}

func TestRedlockHistoryOutlivesEveryServer(t *testing.T) {
	t.Parallel()
	servers, url := startThree(t)
	check := func() string { return tryDlock(t, 0, "inspect", "-b", url, "--check", "--notify=cat") }
	tryDlock(t, 0, "run", "-b", url, "--once-per=30d", "invoices", "true")
	tryDlock(t, 0, "run", "-b", url, "--sequence=410", "deploy", "true")
	tryDlock(t, 1, "run", "-b", url, "--once-per=30d", "broken", "false")
	if out := check(); !strings.Contains(out, "broken: failed") {
		t.Fatalf("no alarm: %s", out)
	}
	tryDlock(t, 0, "inspect", "-b", url, "--check", "--notify=true") // no report lists this receiver's record
	pause := func() { tryDlock(t, 0, "pause", "-b", url, "--allow-unknown", "--for=1h", "paused") }
	pause()
	records := max(periodsOn(t, servers[0]), periodsOn(t, servers[1]))
	for i, s := range servers {
		s.Restart()
		tryDlock(t, 1, "inspect", "-b", url, "--check")
		if periodsOn(t, s) > 0 {
			t.Errorf("a check without --notify has written to server %d", i)
		}
		if out := check(); out != "" || periodsOn(t, s) < records {
			t.Errorf("server %d has %d of %d records, and the check says: %s", i, periodsOn(t, s), records, out)
		}
		backendtest.Eventually(t, "extending the pause restores it", func() bool {
			pause()
			return s.Client().Exists(t.Context(), "dlock:{paused}").Val() == 1
		})
	}
	tryDlock(t, 0, "run", "-b", url, "--once-per=30d", "invoices", "false")
	tryDlock(t, 75, "run", "-b", url, "--no-wait", "paused", "true")
	tryDlock(t, 76, "run", "-b", url, "--sequence=409", "deploy", "true")
	tryDlock(t, 1, "inspect", "-b", url, "--check", "broken")
}

func TestRedlockRepairDelaysNoAlarm(t *testing.T) {
	t.Parallel()
	servers, url := startThree(t)
	tryDlock(t, 1, "run", "-b", url, "--once-per=30d", "broken", "false")
	servers[0].Restart()
	replaced := relay.New(t, servers[0].Addr())
	var isRepairing atomic.Bool
	replaced.Intercept(func(q relay.Request) {
		if bytes.Contains(q.Data, []byte("\r\nimport\r\n")) {
			q.Silence()
			isRepairing.Store(true)
		}
	})
	inbox := t.TempDir() + "/inbox"
	check := exec.Command("dlock", "inspect", "-v", "-b", strings.Replace(url, servers[0].Addr(), replaced.Addr(), 1), "--check", "--notify=cat >"+inbox)
	var said bytes.Buffer
	check.Stderr = &said
	if err := check.Start(); err != nil {
		t.Fatal(err)
	}
	backendtest.Eventually(t, "the repair has begun", isRepairing.Load)
	if !strings.Contains(read(t, inbox), "broken: failed") {
		t.Error("the alarm waits for the repair")
	}
	if listed := tryDlock(t, 0, "inspect", "-b", url, "--json"); strings.Contains(listed, `"held"`) {
		t.Errorf("other hosts' checks wait for the repair: %s", listed)
	}
	if err := check.Wait(); err != nil || !strings.Contains(said.String(), "don't replace another one yet") {
		t.Errorf("%v: %s", err, &said)
	}
}

func TestRedlockRepairFailsQuietly(t *testing.T) {
	t.Parallel()
	servers, url := startThree(t)
	tryDlock(t, 1, "run", "-b", url, "--once-per=30d", "broken", "false")
	servers[0].Restart()
	redistest.SetUser(t, servers[0], "default", "-@write")
	check := []string{"inspect", "-b", url, "--check", "--notify=cat"}
	if out := tryDlock(t, 0, check...); !strings.Contains(out, "broken: failed") {
		t.Errorf("no alarm: %s", out)
	}
	if out := tryDlock(t, 0, check...); out != "" {
		t.Errorf("cron would mail this after each check: %s", out)
	}
}
