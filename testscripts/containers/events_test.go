//go:build containers

package containers

import (
	"encoding/json"
	"testing"
	"time"
)

// recipe is a recipe of the manual that is ready to start.
type recipe struct {
	lock   string
	start  func() (wait func() outcome)
	stop   string // the command that stops its container
	abrupt bool   // a stop sends the job no SIGTERM
}

// testEvents ends a job in each way, while another job waits for its lock.
func testEvents(t *testing.T, prepare func(*trial) recipe) {
	t.Run("stop", func(t *testing.T) {
		tr := newTrial(t)
		r := prepare(tr)
		first, _ := tr.contend(r)
		tr.start(r.stop)
		if !r.abrupt {
			receive(t, "SIGTERM", first.terminated)
			time.Sleep(5500 * time.Millisecond) // the job needs longer than dlock's default for --grace
			if !first.runs(t) || len(tr.jobs) > 0 {
				t.Fatal("the job could not clean up under its lock")
			}
			first.finish()
		}
		tr.replaces(first)
	})
	t.Run("kill", func(t *testing.T) {
		tr := newTrial(t)
		first, wait := tr.contend(prepare(tr))
		tr.killDlock()
		tr.replaces(first)
		tr.expect(wait(), 137)
	})
	t.Run("max-run", func(t *testing.T) {
		tr := newTrial(t)
		tr.maxRun = "10s"
		first, wait := tr.contend(prepare(tr))
		tr.replaces(first)
		receive(t, "SIGTERM", first.terminated)
		tr.expect(wait(), 124)
	})
	t.Run("lost", func(t *testing.T) {
		tr := newTrial(t)
		r := prepare(tr)
		first, wait := tr.contend(r)
		tr.start("dlock release --force --yes " + r.lock)
		tr.replaces(first)
		tr.expect(wait(), 76)
	})
}

// contend starts a recipe, and then a waiter.
func (t *trial) contend(r recipe) (holder *job, wait func() outcome) {
	wait = r.start()
	holder = t.nextJob()
	t.startWaiter(r.lock)
	return holder, wait
}

// runAndSkip starts a recipe with --cron twice, and returns the output of the run and of the skip.
func (t *trial) runAndSkip(r recipe) (run, skip string) {
	wait := r.start()
	t.nextJob().finish()
	run = t.expect(wait(), 0)
	skip = t.expect(r.start()(), 0) // a second job would not end
	if due := t.nextDue(r.lock); due != "04:00" {
		t.Errorf("the next run is expected at %s in Berlin", due)
	}
	return run, skip
}

// nextDue returns the time of day in Berlin at which a job is due again.
func (t *trial) nextDue(lock string) string {
	var state struct {
		Time  time.Time
		Locks [1]struct {
			Periods [1]struct {
				DueIn float64 `json:"due_in_seconds"`
			} `json:"once_per"`
		}
	}
	if err := json.Unmarshal([]byte(t.sh("dlock inspect --json "+lock)), &state); err != nil {
		t.Fatal(err)
	}
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	due := state.Time.Add(time.Duration(state.Locks[0].Periods[0].DueIn) * time.Second)
	return due.Round(time.Minute).In(berlin).Format("15:04")
}
