package schedule

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

// frequentJob runs every five minutes, and only its third run has failed.
func frequentJob(t *testing.T, runs int) (job *pausedJob, failedAt, now time.Time) {
	period, err := calendar.Cron("*/5 * * * *", time.UTC, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	job = &pausedJob{t: t, period: period}
	now = time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	for i := range runs {
		now = now.Add(5 * time.Minute)
		job.runs(now)
		if i == 2 {
			job.rec.Starts[0].Result = &backend.Result{ExitCode: 42}
			failedAt = now
		}
		text, _ := job.rec.encode()
		job.rec, _ = decode(text)
	}
	return job, failedAt, now
}

func TestLastFailureOutlastsTheHistory(t *testing.T) {
	job, failedAt, now := frequentJob(t, 100)
	h := job.health(now)
	if h.LastListedFailure() != nil || h.LastFailure != nil {
		t.Fatalf("a check would still see the failure: %+v", h)
	}
	if run := h.LastFailedRun; run == nil || run.Ago != now.Sub(failedAt) || run.Result.ExitCode != 42 {
		t.Errorf("the last failure is %+v", run)
	}

	job.period, _ = calendar.Cron("0 * * * *", time.UTC, time.Minute)
	now = now.Add(time.Hour)
	job.runs(now)
	if job.health(now).LastFailedRun == nil {
		t.Error("a new schedule has lost the last failure")
	}
}

func TestStartsAreCompleteUntilTheGap(t *testing.T) {
	for runs := 1; runs < 40; runs++ {
		job, _, now := frequentJob(t, runs)
		h := job.health(now)
		if (h.CompleteFor == 0) != (len(h.Events) == runs) {
			t.Fatalf("%d of %d starts are listed, and they are complete for %v", len(h.Events), runs, h.CompleteFor)
		}
		for i := range int(h.CompleteFor / (5 * time.Minute)) {
			if ago := h.Events[i].Ago; ago != time.Duration(i)*5*time.Minute {
				t.Fatalf("after %d runs, start %d was %v ago, although they are complete for %v", runs, i, ago, h.CompleteFor)
			}
		}
	}
}
