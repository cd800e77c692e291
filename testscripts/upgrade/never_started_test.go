//go:build testall && linux

package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/backendtest/redistest"
	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/internal/integration"
)

// TestNeverStartedAlarmDoesNotFlap lets today's check and that of the latest release take turns, as the same user on the
// same host. Up to 0.9.0, a check reads the same crontab without finding that a job has never started.
func TestNeverStartedAlarmDoesNotFlap(t *testing.T) {
	t.Parallel()
	integration.NeedsNamespaces(t)
	integration.NeedsRoot(t)
	old := today
	if list := releases(t); list[len(list)-1].inHistory() {
		old = list[len(list)-1].program(t)
	}
	server, clock := redistest.StartWithClock(t)
	before, now := host{t, old, server.URL()}, host{t, today, server.URL()}

	dir := t.TempDir() // it has the crontab program, and stands in for /var/lib
	table := "DLOCK_BACKEND=" + server.URL() + "\n"
	addLine := func(command string) {
		table += "* * * * * " + command + "\n"
		check(t, os.WriteFile(filepath.Join(dir, "crontab"), []byte("#!/bin/sh\ncat <<END\n"+table+"END\n"), 0o700))
	}
	var ahead time.Duration
	sends := func(want string, hosts ...host) {
		t.Helper()
		for _, h := range hosts {
			m := h.shell(`unshare -m sh -ec 'mount --bind "$0" /var/lib; PATH=$0:$PATH dlock inspect --check --lint --notify cat 2>&1' ` + dir)
			if !strings.Contains(m, want) || (want == "" && m != "") {
				t.Fatalf("want %q, but %s has sent:\n%s", want, h.program, m)
			}
			ahead += 16 * time.Minute // enough for a recovery
			clock.Set(ahead)
		}
	}
	for _, name := range strings.Fields("a b c d") {
		addLine("cd /missing && dlock run --cron '* * * * *' --max-late 1s " + name + " -- true")
	}
	now.want(0, "run", "--once-per=7d", "healthy", "true")
	sends("now watching 1 job (", now)
	overdue := time.Now().Add(calendar.Early).Truncate(time.Minute).Add(time.Minute + time.Second)
	time.Sleep(time.Until(overdue))
	sends("3 new alarms", now)
	sends("", before, before, before, now)

	addLine("dlock run --no-such-flag e -- true")
	sends("1 new alarm", before)
	sends("", now, before, before, now)

	before.shell("for name in a b c d; do dlock run --once-per=7d $name true; done")
	sends("", now)
	sends("3 recovered", now)
	sends("", before, now)
}
