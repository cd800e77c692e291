//go:build full

package testscripts

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/backendtest/daemon"
	"github.com/dlock/dlock/backend/backendtest/redistest"
	"github.com/dlock/dlock/internal/integration"
)

// The same crontab on two hosts: one of them runs the job, and neither mails anything but
// what the crontab itself prints. A job with --cron runs once per minute.
func TestCronOnTwoHosts(t *testing.T) {
	t.Parallel()
	c := newCrons(t)
	c.start("web1", "cron")
	c.start("web2", "cron")
	c.await("a job", func() bool { return len(c.runs()) > 0 })
	winner := c.runs()[0]
	loser := map[string]string{"web1": "web2", "web2": "web1"}[winner]
	c.await(loser+" to give up", func() bool { return len(c.mails(loser)) > 0 })
	if runs := c.runs(); len(runs) != 1 {
		t.Errorf("jobs ran on %q while the first was running", runs)
	}
	c.write("go", "")
	running := len(c.mails(winner)) // later ticks of the winner's own gave up as well
	c.await(winner+"'s job to end", func() bool { return len(c.mails(winner)) > running })
	if _, err := os.Stat(filepath.Join(c.dir, "overlaps")); err == nil {
		t.Error("two jobs ran at once")
	}
	c.await("three minutes with --cron", func() bool { return len(c.words("codes")) >= 6 && len(c.words("minutes")) >= 3 })
	if codes := c.words("codes"); slices.Max(codes) != "0" {
		t.Errorf("exit codes with --cron: %q", codes)
	}
	starts := c.words("minutes")
	first, _ := strconv.Atoi(starts[0])
	for i, start := range starts {
		if seconds, err := strconv.Atoi(start); err != nil || seconds/60 != first/60+i {
			t.Fatalf("not once per minute: %q", starts)
		}
	}
	for name := range c.hosts {
		c.mails(name) // fails if dlock has printed anything
	}
}

// The README's crontab runs as it is printed, on one host after the other.
func TestCrontabOfTheReadme(t *testing.T) {
	t.Parallel()
	c := newCrons(t)
	daemon.Find(t, "faketime", "apt-get install faketime")
	daemon.Find(t, "curl", "apt-get install curl")
	messages := make(chan string, 100)
	receiver := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		messages <- string(body)
	}))
	defer receiver.Close()
	c.write("receiver", receiver.Listener.Addr().String())
	_, crontab, _ := strings.Cut(read(t, readme), "```crontab\n")
	crontab, _, _ = strings.Cut(crontab, "```")
	c.write("crontab", crontab)
	c.write("zone", zoneAtNoon())

	// night returns what a host has mailed, and what it has sent to the receiver.
	night := func(host string) (mailed, sent string) {
		c.start(host, "readme")
		c.await("all lines on "+host, func() bool { return len(c.words("ended."+host)) >= strings.Count(crontab, " dlock ") })
		if runs, backup := c.runs(), c.words("backup/db.sql"); !slices.Equal(runs, []string{"web1"}) || !slices.Equal(backup, []string{"rows"}) {
			t.Errorf("after the night on %s, the job has run on %q, and the backup contains %q", host, runs, backup)
		}
		for len(messages) > 0 {
			sent += <-messages
		}
		return strings.Join(c.bodies(host), ""), sent
	}
	if mailed, sent := night("web1"); mailed != "" || !strings.Contains(sent, "redis://") {
		t.Errorf("the first host mailed %q, and sent %q as its greeting", mailed, sent)
	}
	if mailed, _ := night("web2"); mailed != "" {
		t.Errorf("the skipping host mailed %q", mailed)
	}
	if err := os.Remove(filepath.Join(c.dir, "backend")); err != nil {
		t.Fatal(err)
	}
	const missing = "/etc/dlock/backend"
	if mailed, sent := night("rebuilt"); !strings.Contains(mailed, "dlock: error") || !strings.Contains(mailed, missing) || !strings.Contains(sent, missing) {
		t.Errorf("the host without %s mailed %q, and sent %q", missing, mailed, sent)
	}
}

// zoneAtNoon returns a time zone in which no nightly job becomes due during a test.
func zoneAtNoon() string { return fmt.Sprintf("Etc/GMT%+d", time.Now().UTC().Hour()-12) }

// crons are cron daemons that share a directory.
type crons struct {
	t     *testing.T
	dir   string
	hosts map[string]*daemon.Daemon
}

// newCrons prepares the directory, and a lock service.
func newCrons(t *testing.T) *crons {
	integration.NeedsRoot(t)
	daemon.Find(t, "cron", "apt-get install cron")
	c := &crons{t, shared(t), map[string]*daemon.Daemon{}}
	c.write("backend", redistest.Start(t).URL())
	c.write("cron-setup", read(t, "testdata/hosts/cron-setup"))
	return c
}

func (c *crons) start(name, script string) {
	program, args := host(c.t, name, c.dir, script)
	c.hosts[name] = daemon.Start(c.t, filepath.Join(c.dir, name+".log"), program, args...)
}

func (c *crons) write(file, text string) {
	if err := os.WriteFile(filepath.Join(c.dir, file), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// runs are the hosts on which the job has begun.
func (c *crons) runs() []string { return c.words("runs") }

func (c *crons) words(file string) []string {
	text, _ := os.ReadFile(filepath.Join(c.dir, file)) // none yet
	return strings.Fields(string(text))
}

// mails are what cron has mailed on a host: what the crontab itself prints, and nothing
// of dlock's.
func (c *crons) mails(host string) []string {
	list := c.bodies(host)
	for _, body := range list {
		if body != "exit code 0\n" {
			c.t.Fatalf("cron mailed:\n%s", body)
		}
	}
	return list
}

// bodies returns the text of each mail on a host.
func (c *crons) bodies(host string) (list []string) {
	files, _ := filepath.Glob(filepath.Join(c.dir, "mail."+host+".*[0-9]")) // fails only for a bad pattern
	for _, file := range files {
		_, body, _ := strings.Cut(read(c.t, file), "\n\n")
		list = append(list, body)
	}
	return list
}

// await waits for what happens at a full minute, on a machine that may be busy.
func (c *crons) await(what string, happened func() bool) {
	c.t.Helper()
	for limit := time.Now().Add(5 * patience); !happened(); time.Sleep(50 * time.Millisecond) {
		for name, host := range c.hosts {
			select {
			case <-host.Exited():
				c.t.Fatalf("%s has ended:\n%s", name, host.Log())
			default:
			}
		}
		if time.Now().After(limit) {
			c.t.Fatalf("waited in vain for %s", what)
		}
	}
}
