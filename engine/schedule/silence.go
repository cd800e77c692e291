package schedule

import (
	"context"
	"time"

	"github.com/dlock/dlock/backend"
)

// Silence says that the bad runs of a lock raise no alarm for a while.
type Silence struct {
	By, Reason string
	EndsIn     time.Duration
}

// silence is the stored form, with times on the clock of the service.
type silence struct {
	By     asciiText `json:"by"`
	Reason asciiText `json:"why,omitempty"`
	At     millis    `json:"t"`
	Until  millis    `json:"u"`
}

// The limits of those texts, in bytes of JSON. One character may take twelve.
const (
	silencerSize = 50
	reasonSize   = 160
)

// SilenceOf returns the silence of a lock, or nil. It accepts nil.
func SilenceOf(p *backend.PeriodRecord) *Silence {
	if !mayHave(p, "silence") {
		return nil
	}
	return seenIn(p).Silence.at(p.Now)
}

func (s silence) at(now time.Time) *Silence {
	if s.Until <= millisOf(now) {
		return nil
	}
	return &Silence{string(s.By), string(s.Reason), s.Until.time().Sub(now)}
}

// SetSilence replaces the silence of a lock, or ends it if d is 0. Without a new reason, the earlier one stays. It returns what is stored.
func SetSilence(ctx context.Context, b backend.Backend, name string, by backend.Owner, d time.Duration) (now *Silence, err error) {
	err = changeByHand(ctx, b, name, func(rec *record, at time.Time) (bool, error) {
		next := silence{fitting(by.User+"@"+briefHost(by.Host), silencerSize), fitting(by.Reason, reasonSize), millisOf(at), millisOf(at.Add(d))}
		if d == 0 { // its time stays, so that a copy doesn't bring the silence back
			next = silence{At: next.At, Until: next.At}
		} else if next.Reason == "" && rec.Silence.at(at) != nil {
			next.Reason = rec.Silence.Reason
		}
		rec.Silence = next
		now = next.at(at)
		return true, rec.mustKeep("a silence", func(kept record) bool { return kept.Silence == next || d == 0 })
	})
	return now, err
}

func fitting(s string, size int) asciiText {
	return asciiText(cut(s, func(s string) bool {
		text, _ := asciiText(s).MarshalJSON() // strings cannot fail
		return len(text) <= size
	}))
}
