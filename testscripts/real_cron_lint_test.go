//go:build full

package testscripts

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/internal/locks/target"
)

// An ordinary user adds a broken line on two hosts and gets one alarm, then fixes it and gets one recovery.
func TestLintAlarmUnderCron(t *testing.T) {
	t.Parallel()
	const (
		receiver = "cat >>/mnt/inbox"
		check    = "* * * * * dlock inspect --check --lint --notify '" + receiver + "'; echo $? >>/mnt/checks.$(uname -n)\n"
		broken   = "* * * * * dlock run --cron '* * * * *' dump -c 'date +%F >>/mnt/runs'\n"
	)
	c := newCrons(t)
	inbox := func() string { return strings.Join(c.words("inbox"), " ") }
	awaitMessage := func(part string) {
		c.await(part, func() bool { return strings.Contains(inbox(), part) })
		most := max(len(c.words("checks.web1")), len(c.words("checks.web2")))
		c.await("both checks", func() bool { return min(len(c.words("checks.web1")), len(c.words("checks.web2"))) > most })
	}
	c.write("crontab", check+broken)
	c.start("web1", "lint")
	c.start("web2", "lint")
	awaitMessage("crontab:2: error: cron cuts the command off at %")
	if len(c.runs()) > 0 {
		t.Fatal("the broken line has run")
	}

	c.write("crontab", check+strings.ReplaceAll(broken, "%", `\%`))
	c.await("the fixed line to run", func() bool { return len(c.runs()) > 0 })
	c.skipCalm(receiver)
	awaitMessage("1 recovered")
	if all := inbox(); strings.Count(all, "checked on") != 2 || strings.Count(all, "1 new alarm") != 1 {
		t.Error("want one alarm and one recovery")
	}
	t.Log(read(t, filepath.Join(c.dir, "inbox")))
}

// skipCalm waits until a check no longer finds its problem. Then it backdates that, to save 15 minutes.
func (c *crons) skipCalm(receiver string) {
	service, err := target.Target{URL: c.words("backend")[0]}.Open(services.Find, target.Silent())
	if err != nil {
		c.t.Fatal(err)
	}
	defer service.Close()
	store, cleared := service.AlarmStore(receiver, ""), regexp.MustCompile(`"c":\d+`)
	c.await("a check without the problem", func() bool {
		memory, err := store.Load(c.t.Context())
		if err != nil || !cleared.Match(memory.Text) {
			return false
		}
		swapped, _ := store.Swap(c.t.Context(), memory.Text, cleared.ReplaceAll(memory.Text, []byte(`"c":1`)))
		return swapped
	})
}
