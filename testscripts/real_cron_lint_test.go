//go:build full

package testscripts

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/engine/target"
)

func TestLintAlarmUnderCron(t *testing.T) {
	t.Parallel()
	const broken = "* * * * * dlock run --cron '* * * * *' dump -c 'date +%F >>/mnt/runs'\n"
	breakAndFixLine(t, broken, strings.ReplaceAll(broken, "%", `\%`), "crontab:2: error: cron cuts the command off at %", "web1", "web2")
}

func TestNeverStartedAlarmUnderCron(t *testing.T) {
	t.Parallel()
	const broken = "* * * * * cd /missing && dlock run --cron '* * * * *' --max-late 50s dump -c 'date >>runs'\n"
	for _, hosts := range [][]string{{"web1"}, {"web1", "web2", "web3"}} {
		t.Run(strings.Join(hosts, ","), func(t *testing.T) {
			t.Parallel()
			breakAndFixLine(t, broken, strings.ReplaceAll(broken, "/missing", "/mnt"), "app's crontab:2: dump: never started", hosts...)
		})
	}
}

// breakAndFixLine lets an ordinary user add a broken line on these hosts and get one alarm, then fix it and get one recovery.
func breakAndFixLine(t *testing.T, broken, fixed, alarm string, hosts ...string) {
	const (
		receiver = "cat >>/mnt/inbox"
		check    = "* * * * * dlock inspect --check --lint --notify '" + receiver + "'; echo $? >>/mnt/checks.$(uname -n)\n"
	)
	c := newCrons(t)
	inbox := func() string { return strings.Join(c.words("inbox"), " ") }
	checks := func() (counts []int) {
		for _, host := range hosts {
			counts = append(counts, len(c.words("checks."+host)))
		}
		return counts
	}
	awaitMessage := func(part string) {
		c.await(part, func() bool { return strings.Contains(inbox(), part) })
		most := slices.Max(checks())
		c.await("the checks of all hosts", func() bool { return slices.Min(checks()) > most })
	}
	c.write("crontab", check+broken)
	for _, host := range hosts {
		c.start(host, "lint")
	}
	awaitMessage(alarm)
	if len(c.runs()) > 0 {
		t.Fatal("the broken line has run")
	}

	c.write("crontab", check+fixed)
	c.await("the fixed line to run", func() bool { return len(c.runs()) > 0 })
	if strings.Contains(alarm, "error") { // a job that never started recovers at once
		c.skipCalm(receiver)
	}
	awaitMessage("1 recovered")
	all := inbox()
	messages := strings.Count(all, "checked on") - strings.Count(all, "now watching 1 job (") // the greeting may come by itself
	if messages != 2 || strings.Count(all, "1 new alarm") != 1 {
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
