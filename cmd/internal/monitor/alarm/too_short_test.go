package alarm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const doubtful = "1 recovered but may have done nothing"

// pastRun is a run's length and its exit code, or one of the two constants.
type pastRun struct {
	took time.Duration
	code int
}

const (
	crashes = -1
	skipped = -2
)

// play runs a job at each of its next scheduled times, and checks when the following one is near.
func (f *fleet) play(name, cron string, interval time.Duration, runs ...pastRun) {
	for _, r := range runs {
		next := time.Now().Add(interval)
		if r.code != skipped {
			run := f.askTimed(name, f.cron(cron), 0).start()
			time.Sleep(r.took)
			if r.code == crashes {
				run.lock().Holders = nil
			} else {
				run.end(r.code)
			}
		}
		time.Sleep(time.Until(next) - time.Second)
		f.round()
		time.Sleep(time.Second)
	}
}

func TestRecoveryThatMayHaveDoneNothing(t *testing.T) {
	const nightly, firstWeek, everyDay = "0 2 * * *", "0 2 1-9 * *", "0 2 1-31/1 * *"
	var (
		works, quits   = pastRun{10 * time.Minute, 0}, pastRun{20 * time.Millisecond, 0}
		fails, hangs   = pastRun{time.Millisecond, 3}, pastRun{time.Hour, 124}
		crash, missing = pastRun{time.Minute, crashes}, pastRun{0, skipped}
	)
	for name, c := range map[string]struct {
		cron  string
		runs  []pastRun
		doubt bool
	}{
		"after a timeout":        {nightly, []pastRun{works, hangs, quits}, true},
		"after a crash":          {nightly, []pastRun{works, crash, quits}, true},
		"after three failures":   {nightly, []pastRun{works, fails, fails, fails, quits}, true},
		"after a missed run":     {nightly, []pastRun{works, missing, quits}, true},
		"slow to give up":        {nightly, []pastRun{works, hangs, {time.Minute, 0}}, true},
		"first run has hung":     {nightly, []pastRun{hangs, quits}, true},
		"tests the date":         {firstWeek, []pastRun{quits, quits, fails, quits}, true},
		"never worked on a date": {firstWeek, []pastRun{fails, fails, quits}, true},
		"real recovery":          {nightly, []pastRun{works, hangs, {2 * time.Minute, 0}}, false},
		"real first success":     {nightly, []pastRun{crash, works}, false},
		"works on its date":      {firstWeek, []pastRun{quits, fails, works}, false},
		"ping has failed":        {nightly, []pastRun{quits, fails, quits}, false},
		"ping has hung":          {nightly, []pastRun{quits, hangs, quits}, false},
		"ping has crashed":       {nightly, []pastRun{quits, crash, quits}, false},
		"ping was missed":        {nightly, []pastRun{quits, missing, quits}, false},
		"ping was a little slow": {nightly, []pastRun{{3 * time.Second, 0}, fails, quits}, false},
		"ping has hung for days": {nightly, slices.Concat([]pastRun{quits}, slices.Repeat([]pastRun{hangs}, 10), []pastRun{quits}), false},
		"first ping has crashed": {nightly, []pastRun{crash, quits}, false},
		"ping with a step":       {everyDay, []pastRun{quits, fails, quits}, false},
		"slow before it hung":    {nightly, []pastRun{works, {3 * time.Hour, 0}, hangs, works}, false},
		"first ping has failed":  {nightly, []pastRun{fails, quits}, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(f *fleet) {
				last := len(c.runs) - 1
				f.play("job", c.cron, day, c.runs[:last]...)
				f.inbox = nil
				f.play("job", c.cron, day, c.runs[last])
				if c.doubt {
					contains(f.t, f.want(doubtful), "\njob: recovered, but its run was so short that it may have done nothing: last run ", "\nhint: ", "lock file", "the date or the host")
				} else if message := f.want("1 recovered"); strings.Count(message, "\n") != 2 {
					f.t.Error(message)
				}
			})
		})
	}
}

// Its alarm ends an hour later, when the history has only the last timeout, and no success from before it.
func TestFrequentPingRecoversWithoutDoubt(t *testing.T) {
	simulate(t, func(f *fleet) {
		ping, hangs := pastRun{time.Millisecond, 0}, pastRun{30 * time.Second, 28}
		f.play("ping", "*/5 * * * *", pause, ping, hangs, hangs, hangs)
		for range 15 {
			f.play("ping", "*/5 * * * *", pause, ping)
		}
		f.want("1 new alarm", "1 recovered")
	})
}

// A slow run causes a missed one. The normal runs that follow are much shorter, but that's no reason for doubt.
func TestRecoveryAfterSlowRun(t *testing.T) {
	simulate(t, func(f *fleet) {
		const hourly = "0 * * * *"
		works := pastRun{time.Minute, 0}
		f.play("job", hourly, time.Hour, works)
		slow := f.askTimed("job", f.cron(hourly), 0).start()
		f.pass(90*time.Minute, nil)
		slow.end(0)
		f.pass(30*time.Minute, nil)
		f.play("job", hourly, time.Hour, works, works)
		f.want("1 new alarm", "1 recovered")
	})
}

func TestWorkBetweenChecksRaisesNoDoubt(t *testing.T) {
	simulate(t, func(f *fleet) {
		const everyMinute = "* * * * *"
		f.play("queue", everyMinute, time.Minute, pastRun{20 * time.Second, 0}, pastRun{time.Second, 3})
		backlog := f.askTimed("queue", f.cron(everyMinute), 0).start()
		time.Sleep(40 * time.Second)
		backlog.end(0)
		time.Sleep(20 * time.Second)
		f.play("queue", everyMinute, time.Minute, pastRun{time.Millisecond, 0})
		f.want("1 new alarm", "1 recovered")
	})
}

func TestDoubtsShareOneHint(t *testing.T) {
	simulate(t, func(f *fleet) {
		for _, exitCode := range []int{3, 0} {
			f.inbox = nil
			f.run("invoices", "0 2 1-7 * *", exitCode)
			f.run("report", "0 2 1-7 * *", exitCode)
			f.round()
			time.Sleep(time.Minute)
		}
		if message := f.want("2 recovered but may have done nothing"); strings.Count(message, "hint: ") != 1 {
			t.Error(message)
		}
	})
}

func TestDoubtLeadsManyRecoveries(t *testing.T) {
	simulate(t, func(f *fleet) {
		all := func(exitCode int) {
			for i := range 60 {
				f.run(fmt.Sprint("job", i), "0 2 * * *", exitCode)
			}
			f.run("monthly", "0 2 1-7 * *", exitCode)
			f.inbox = nil
			f.round()
			time.Sleep(time.Minute)
		}
		all(3)
		all(0)
		contains(t, f.want("61 recovered but 1 may have done nothing"), ")\nmonthly: recovered, but ")
	})
}

func TestEndOfProblemRaisesNoDoubt(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("stuck", "0 2 1-7 * *", 3)
		time.Sleep(time.Minute)
		f.run("stuck", "0 2 1-7 * *", 0)
		f.suspended = true
		f.round()
		f.suspended = false
		f.pass(time.Hour, nil)
		f.want("1 new alarm", "1 recovered")
	})
}
