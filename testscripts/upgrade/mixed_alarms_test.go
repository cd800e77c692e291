//go:build testall && linux

package upgrade

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/redistest"
)

// halfUpgraded is two hosts with one Redis, one crontab and one receiver. Only the upgraded one has the receiver's URL in a file.
type halfUpgraded struct {
	t           *testing.T
	before, now host

	dir      string // it has the crontab program, and stands in for /var/lib
	receiver string
	inbox    chan string
	pass     func(time.Duration) // moves the server's clock
}

func newHalfUpgraded(t *testing.T) halfUpgraded {
	integration.NeedsNamespaces(t)
	integration.NeedsRoot(t)
	old := today
	if list := releases(t); *all || list[len(list)-1].inHistory() {
		old = list[len(list)-1].program(t)
	}
	server, clock := redistest.StartWithClock(t)
	f := halfUpgraded{t: t, before: host{t, old, server.URL()}, now: host{t, today, server.URL()}, dir: t.TempDir(), inbox: make(chan string, 100)}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		message, _ := io.ReadAll(r.Body) // a short one fails the test
		f.inbox <- string(message)
	}))
	t.Cleanup(receiver.Close)
	f.receiver = receiver.URL + "/key"
	writeFile(t, filepath.Join(f.dir, "notify.url"), f.receiver+"\n")
	var ahead time.Duration
	f.pass = func(d time.Duration) {
		ahead += d
		clock.Set(ahead)
	}
	return f
}

func (f halfUpgraded) install(lines ...string) {
	table := "DLOCK_BACKEND=" + f.now.url + "\n" + strings.Join(lines, "\n")
	check(f.t, os.WriteFile(filepath.Join(f.dir, "crontab"), []byte("#!/bin/sh\ncat <<'END'\n"+table+"\nEND\n"), 0o700))
}

// send lets these hosts check twice in turn, and compares the counts in the subjects of their messages.
func (f halfUpgraded) send(hosts []host, counts ...string) {
	f.t.Helper()
	for _, h := range slices.Repeat(hosts, 2) {
		flag := "--notify " + f.receiver
		if h == f.now {
			flag = "--notify-file $0/notify.url"
		}
		if mail := h.shell(`unshare -m sh -ec '` + ownHost + `PATH=$0:$PATH dlock inspect --check --lint ` + flag + ` 2>&1' ` + f.dir); mail != "" {
			f.t.Errorf("cron would mail %q", mail)
		}
	}
	var messages []string
	for len(f.inbox) > 0 {
		messages = append(messages, <-f.inbox)
	}
	if !slices.EqualFunc(messages, counts, func(m, count string) bool { return strings.HasPrefix(m, "dlock: "+count+" (") }) {
		f.t.Fatalf("the checks sent %q, want %q", messages, counts)
	}
}

func TestWarningsLeaveTheOtherChecksAlarmsAlone(t *testing.T) {
	t.Parallel()
	f := newHalfUpgraded(t)
	oldFirst, newFirst := []host{f.before, f.now}, []host{f.now, f.before}
	dump := func(h host, code int, command string) {
		h.want(code, "run", "--once-per=30d", "--retry-failed", "--log=job.log", "dump", command)
	}
	f.install("0 2 * * * dlock run --once-per 30d dump -- pg_dump shop >shop.sql")
	dump(f.now, 1, "false")
	f.send(oldFirst, "now watching 1 job, 1 new alarm", "1 crontab warning")
	f.pass(24 * time.Hour)
	f.send(newFirst, "reminder, 1 alarm still open")
	dump(f.before, 0, "true")
	f.send(newFirst, "1 recovered")
	f.pass(24 * time.Hour)
	f.send(oldFirst)
}

// Both releases keep the alarm of a flaky job open until its last failure is an hour old, and only one of them ends it.
func TestAlarmOfAFlakyJobDoesNotFlap(t *testing.T) {
	t.Parallel()
	f := newHalfUpgraded(t)
	both := []host{f.now, f.before}
	next := func(code int, command string) {
		f.pass(19 * time.Minute)
		f.now.want(code, "run", "--once-per=20m", "sync", command)
	}
	f.install()
	next(0, "true")
	f.send(both, "now watching 1 job")
	next(1, "false")
	f.send(both, "1 new alarm")
	next(0, "true")
	f.send(both, "1 recovered")
	next(1, "false")
	f.send(both, "1 new alarm")
	next(0, "true")
	f.send(both)
	next(0, "true") // the first failure is now more than an hour old
	f.send(both)
	next(0, "true")
	next(0, "true")
	f.send(both, "1 recovered")
	next(1, "false")
	f.send(both, "1 new alarm")
}

func TestReleaseHonorsAMovedDeadline(t *testing.T) {
	t.Parallel()
	f := newHalfUpgraded(t)
	both := []host{f.before, f.now}
	daily := func(ago time.Duration) string { return time.Now().Add(-ago).Format("4 15 * * *") }
	old, moved := daily(7*time.Hour), daily(2*time.Hour) // next due in 17 and 22 hours
	f.before.want(0, "run", "--cron", old, "invoices", "true")
	f.install(moved + " dlock run --cron '" + moved + "' invoices -- true")
	f.send(both, "now watching 1 job")
	f.pass(19*time.Hour + 30*time.Minute) // with room for a change of summer time
	f.send(both)
	f.before.want(0, "inspect", "--check")
	f.pass(5 * time.Hour)
	f.send(both, "1 new alarm")
}
