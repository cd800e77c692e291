package schedule

import (
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

// dropped is what remains of the events for which the history had no room. It's only shown to people, and no finding rests on it.
type dropped struct {
	Until   millis `json:"until"`            // the time of the newest
	Failure event  `json:"failure,omitzero"` // the newest failed run
}

// with returns d with those of the events that are not kept.
func (d dropped) with(events, kept []event) dropped {
	for _, e := range events {
		isSame := func(other event) bool { return other.At == e.At && other.Kind == e.Kind && other.Period == e.Period }
		if slices.ContainsFunc(kept, isSame) {
			continue
		}
		d.Until = max(d.Until, e.At)
		if e.isFailedRun() && e.At > d.Failure.At {
			d.Failure = e
		}
	}
	return d
}

// addDropped sets LastFailedRun and CompleteFor.
func (h *Health) addDropped(d dropped, now time.Time) {
	if d.Until != 0 {
		h.CompleteFor = max(now.Sub(d.Until.time()), 1)
	}
	h.LastFailedRun = h.LastListedFailure()
	if d.Failure.At == 0 || d.Failure.label().length != calendar.LengthOf(h.Period) {
		return
	}
	if run := d.Failure.run(now); h.LastFailedRun == nil || run.Ago < h.LastFailedRun.Ago {
		h.LastFailedRun = &run
	}
}

// LastListedFailure returns the newest of the Events that is a failed or crashed run, or nil.
func (h Health) LastListedFailure() *backend.LastRun {
	for _, e := range h.Events {
		if e.Kind == Ran && !e.Running && !e.Succeeded() {
			return &e.LastRun
		}
	}
	return nil
}
