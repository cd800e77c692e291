package schedule

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
)

// Services only remember the runs that hold a lock themselves. So the record has how the steps of a holder have ended, or else
// a failed deployment would leave the previous one's success as the lock's result.

// lastStep is what the steps of one holder have done last.
type lastStep struct {
	Holder string `json:"holder"`
	Ended  event  `json:"ended,omitzero"`
	Begun  event  `json:"begun,omitzero"` // a step that has started since. Once the holder is gone, it has crashed
}

// lastStepOf returns a holder's entry for editing. It keeps the previous holder's too, since that counts until this one is gone.
func (rec *record) lastStepOf(holder string) *lastStep {
	steps := []lastStep{{Holder: holder}}
	for _, s := range rec.LastSteps {
		if s.Holder == holder {
			steps[0] = s
		} else if len(steps) == 1 {
			steps = append(steps, s)
		}
	}
	rec.LastSteps = steps
	return &steps[0]
}

func (s *lastStep) begin(now time.Time) { s.Begun = stepEvent(now, nil) }

// end notes a result, which is nil if the command has never started.
func (s *lastStep) end(now time.Time, ran *backend.Result) {
	s.Begun = event{}
	if ran != nil {
		s.Ended = stepEvent(now.Add(-ran.Took), ran)
	}
}

func stepEvent(started time.Time, ran *backend.Result) event {
	host, _ := os.Hostname()
	return start{Host: host, Started: started, Result: ran}.event()
}

// NoteUnstarted stores a step whose command could not be started as one that has failed. seen is as for Step.Begin.
func (s Steps) NoteUnstarted(ctx context.Context, seen *backend.PeriodRecord, exitCode int) error {
	return s.update(ctx, seen, StepBudget, func(rec *record, now time.Time) error {
		rec.lastStepOf(s.holder).end(now, &backend.Result{ExitCode: exitCode})
		return nil
	})
}

// HasSteps reports whether a step has run under a lock. It accepts nil.
func HasSteps(p *backend.PeriodRecord) bool {
	return mayHave(p, "last_steps") && len(seenIn(p).LastSteps) > 0
}

// LastRun returns the lock's last run, or the last step of a later holder if that has failed and the holder is gone. A successful
// step ends no other failure than a step's, since the rest of its script may never have run.
func LastRun(s backend.Status) *backend.LastRun {
	if !mayHave(s.Period, "last_steps") {
		return s.Last
	}
	for _, step := range seenIn(s.Period).LastSteps {
		last := cmp.Or(step.Begun, step.Ended)
		isHolding := slices.ContainsFunc(s.Holders, func(h backend.Holder) bool { return shortToken(h.Token) == step.Holder })
		if isHolding || last.At == 0 {
			continue
		}
		run := last.run(s.Period.Now)
		if run.Succeeded() || (s.Last != nil && s.Last.Ago < run.Ago) {
			break
		}
		run.AfterSuccess = max(0, s.Last.SinceSuccess()-run.Ago)
		return &run
	}
	return s.Last
}
