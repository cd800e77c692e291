//go:build testall && linux

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/integration"
)

// crontabHost is a host with its own name and crontab, which shares a directory of locks.
type crontabHost struct {
	host
	name string
	dir  string // it has the crontab program, and stands in for /var/lib
}

func newCrontabHost(h host, name, schedule string) crontabHost {
	c := crontabHost{h, name, h.t.TempDir()}
	c.edit(schedule)
	return c
}

func (h crontabHost) edit(schedule string) {
	table := fmt.Sprintf("DLOCK_BACKEND=%s\n%s dlock run --cron '%[2]s' report -- true\n", h.url, schedule)
	check(h.t, os.WriteFile(filepath.Join(h.dir, "crontab"), []byte("#!/bin/sh\ncat <<END\n"+table+"END\n"), 0o700))
}

func (h crontabHost) do(script string) string {
	h.t.Helper()
	script = ownHost + "echo " + h.name + " >/proc/sys/kernel/hostname\nPATH=$0:$PATH\n" + script
	return h.shell("unshare -mu sh -ec '" + script + "' " + h.dir)
}

// reportsMissed checks with a receiver of its own, so that no other check can have sent the alarm.
func (h crontabHost) reportsMissed(receiver int) bool {
	h.t.Helper()
	return strings.Contains(h.do(fmt.Sprintf(`dlock inspect --check --lint --notify "cat #%d" 2>&1`, receiver)), "report: missed")
}

// passTime moves all times in a record into the past.
func passTime(t *testing.T, record string, d time.Duration) {
	const layout = "2006-01-02T15:04:05"
	text := regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d`).ReplaceAllStringFunc(readFile(t, record), func(stamp string) string {
		at, _ := time.Parse(layout, stamp)
		return at.Add(-d).Format(layout)
	})
	text = regexp.MustCompile(`\b\d{13}\b`).ReplaceAllStringFunc(text, func(number string) string {
		millis, err := strconv.ParseInt(number, 10, 64)
		if err != nil || time.Since(time.UnixMilli(millis)).Abs() > 30*24*time.Hour {
			return number
		}
		return fmt.Sprint(millis - d.Milliseconds())
	})
	check(t, os.WriteFile(record, []byte(text), 0o600))
}

// lastRelease returns the program of the latest release, or today's in a clone that lacks it.
func lastRelease(t *testing.T) string {
	if list := releases(t); *all || list[len(list)-1].inHistory() {
		return list[len(list)-1].program(t)
	}
	return today
}

// TestTrialsBesideTheLastRelease starts a daily job on web2, and then on web1 with a schedule of every minute. That was either
// a trial, or web1 dies. Each host has either release, and neither may hide the other's alarm.
func TestTrialsBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	integration.NeedsNamespaces(t)
	integration.NeedsRoot(t)
	programs := map[byte]string{'o': lastRelease(t), 'n': today}
	for _, mix := range []string{"on", "no", "nn"} {
		for _, dies := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, dies: %v", mix, dies), func(t *testing.T) { testTrial(t, programs[mix[0]], programs[mix[1]], dies) })
		}
	}
}

func testTrial(t *testing.T, onWeb1, onWeb2 string, dies bool) {
	locks := filepath.Join(t.TempDir(), "locks")
	record := filepath.Join(locks, "report.dlock", "period")
	daily := time.Now().Add(-3 * time.Hour).Format("4 15 * * *")
	web1 := newCrontabHost(host{t, onWeb1, "file://" + locks}, "web1", daily)
	web2 := newCrontabHost(host{t, onWeb2, "file://" + locks}, "web2", daily)

	web2.do(`dlock run --cron "` + daily + `" report -- true`)
	started := regexp.MustCompile(`("(asked|started)\\?":\\?")[^"\\]+`)
	earlier := time.Now().Add(-2 * time.Hour).UTC().Format(time.RFC3339)
	check(t, os.WriteFile(record, []byte(started.ReplaceAllString(readFile(t, record), "${1}"+earlier)), 0o600))
	web1.do(`dlock run --cron "* * * * *" report -- true`)

	checking := []crontabHost{web2, web1, web2, web1}
	if dies {
		checking = []crontabHost{web2}
	}
	receiver := 0
	reports := func() (n int) {
		for _, h := range checking {
			if receiver++; h.reportsMissed(receiver) {
				n++
			}
		}
		return n
	}
	if reports() > 0 {
		t.Errorf("an alarm before anything was due: %s", readFile(t, record))
	}
	passTime(t, record, 15*time.Minute)
	upgraded := onWeb1 == today && onWeb2 == today
	if n := reports(); (dies && n == 0) || (!dies && upgraded && n > 0) {
		t.Errorf("%d alarms after 15 minutes: %s", n, readFile(t, record))
	}
	passTime(t, record, 24*time.Hour)
	if n := reports(); n != len(checking) {
		t.Errorf("%d of %d checks report a job that has stopped: %s", n, len(checking), readFile(t, record))
	}
}

// TestSecondEditBesideTheLastRelease tries a job, puts its line back, and moves it to a time that has just passed. Then the job
// stops. Upgraded checks raise no alarm before that, and no mix of checks loses the one afterward.
func TestSecondEditBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	integration.NeedsNamespaces(t)
	integration.NeedsRoot(t)
	programs := map[byte]string{'o': lastRelease(t), 'n': today}
	for _, mix := range []string{"on", "no", "nn"} {
		t.Run(mix, func(t *testing.T) {
			locks := filepath.Join(t.TempDir(), "locks")
			record := filepath.Join(locks, "report.dlock", "period")
			dailyIn := func(d time.Duration) string { return time.Now().Add(d).Format("4 15 * * *") }
			web1 := newCrontabHost(host{t, programs[mix[0]], "file://" + locks}, "web1", dailyIn(-3*time.Hour))
			web2 := newCrontabHost(host{t, programs[mix[1]], "file://" + locks}, "web2", dailyIn(-3*time.Hour))
			receiver := 0
			reports := func() (n int) {
				for _, h := range []crontabHost{web1, web2, web1, web2} {
					if receiver++; h.reportsMissed(receiver) {
						n++
					}
				}
				return n
			}
			web1.do(`dlock run --cron "* * * * *" report -- true`)
			early := reports()
			passTime(t, record, time.Hour)
			web2.edit(dailyIn(-30 * time.Minute))
			if early += reports(); mix == "nn" && early > 0 {
				t.Errorf("%d alarms for the edits: %s", early, readFile(t, record))
			}
			passTime(t, record, 25*time.Hour)
			if n := reports(); n != 4 {
				t.Errorf("%d of 4 checks report a job that has stopped: %s", n, readFile(t, record))
			}
		})
	}
}
