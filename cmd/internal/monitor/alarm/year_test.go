package alarm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

const reminder = "reminder, 1 alarm still open"

// year returns the number of days to simulate. Only "make full" takes a whole year.
func year(quick int) int {
	if os.Getenv("DLOCK_FULL") == "" {
		return quick
	}
	return 365
}

func days(n int) time.Duration { return time.Duration(n) * day }

func TestYear(t *testing.T) {
	for name, story := range map[string]func(*fleet){
		"healthy": healthyYear, "a weekly job fails once": weeklyFailure, "every second run fails": everySecondRun,
		"a suspended holder": suspendedHolder, "the service comes and goes": unsteadyService, "all at once": troubledYear,
		"healthy jobs come and go": changingCrontab, "faults on changing hosts": faultsOnChangingHosts,
	} {
		t.Run(name, func(t *testing.T) { simulate(t, story) })
	}
}

func healthyYear(f *fleet) {
	f.pass(days(year(4)), func(since time.Duration) {
		if since%day == 0 {
			f.run("nightly", "0 2 * * *", 0)
		}
	})
	f.want()
}

func weeklyFailure(f *fleet) {
	f.run("weekly", "0 2 * * 1", 3)
	f.pass(days(year(9)), func(since time.Duration) {
		if since > 0 && since%days(7) == 0 {
			f.run("weekly", "0 2 * * 1", 0)
		}
	})
	f.want(slices.Concat([]string{"1 new alarm"}, times(6, reminder), []string{"1 recovered"})...)
}

func everySecondRun(f *fleet) {
	minutely, err := calendar.Cron("* * * * *", time.UTC, 10*time.Minute)
	f.must(err)
	failing := min(year(1), 30)
	for minute := range (failing*24 + 2) * 60 {
		exitCode := []int{1, 0, 124, 0}[minute%4]
		if minute >= (failing*24-2)*60 {
			exitCode = 0
		}
		f.runWith("sync", minutely, exitCode)
		if minute%5 == 0 {
			f.round()
		}
		time.Sleep(time.Minute)
	}
	f.want(slices.Concat([]string{"1 new alarm"}, times(failing-1, reminder), []string{"1 recovered"})...)
}

func suspendedHolder(f *fleet) {
	f.pass(days(year(3))-time.Hour, func(since time.Duration) { f.suspended = since%time.Hour != 30*time.Minute })
	f.want(append([]string{"1 new alarm"}, times(year(3)-1, reminder)...)...)
	f.suspended = false
	f.pass(recoveryDelay, nil)
	f.want()
	f.round()
	f.want("1 recovered")

	f.suspended = true
	f.round()
	f.dead[0] = true
	f.pass(day, nil)
	f.want("1 new alarm")
	f.pass(2*day, nil)
	f.want("1 no longer watched")
}

func unsteadyService(f *fleet) {
	f.pass(days(year(3)), func(since time.Duration) { f.down = since%(20*time.Minute) == 0 })
	f.pass(day, nil)
	f.want(slices.Concat(times(3, "1 new alarm"), times(3*(year(3)-1), reminder), times(3, "1 recovered"))...)
}

// troubledYear breaks and repairs jobs, while the service fails or is full, the receiver refuses, and checks are killed at any step.
// After each check that has succeeded, the last line that the person has read about each job must be true. After
// the service was full, that takes a check of each host, since each has used its own memory.
func troubledYear(f *fleet) {
	random := rand.New(rand.NewPCG(2027, 1))
	f.refuses = func() bool { return random.IntN(3) == 0 }
	f.kills = func() bool { return random.IntN(5) == 0 }
	broken, believed, messages := map[string]bool{}, map[string]bool{}, 0
	for range days(year(8)) / pause {
		if name := fmt.Sprint("job", random.IntN(3)); random.IntN(3) == 0 {
			f.jobs.record(name).Text = nil
			broken[name] = !broken[name]
			f.runWith(name, calendar.Every(days(400)), map[bool]int{true: 1}[broken[name]])
		}
		f.down = random.IntN(20) == 0
		f.shared.swapErr = map[bool]error{true: backend.ErrUnavailable}[random.IntN(40) == 0]
		succeeded := f.round()
		if f.shared.swapErr != nil {
			f.behind = [3]bool{true, true, true}
		}
		for line := range strings.Lines(strings.Join(f.inbox, "")) {
			name, rest, _ := strings.Cut(line, ": ")
			believed[name] = strings.HasPrefix(rest, "failed")
		}
		messages += len(f.inbox)
		f.inbox = nil
		for name, is := range broken {
			if succeeded && !f.down && f.behind == [3]bool{} && believed[name] != is {
				f.t.Fatalf("%v: the person does not know that %s is broken=%v: %s", time.Now(), name, is, f.shared.text)
			}
		}
		time.Sleep(pause)
	}
	if messages < 500 {
		f.t.Errorf("only %d messages", messages)
	}
}
