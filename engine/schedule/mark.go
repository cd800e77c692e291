package schedule

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
)

// Mark has counters in a check's record. No command lowers or removes them, so a lower one proves that the service has lost writes.
// Each host advances its own, or one that knows nothing of a loss could catch up with the others before they have seen it.
type Mark struct {
	Told   int64      `json:"told,omitempty"` // grows with each loss that is told
	Counts [16]uint32 `json:"counts"`         // further hosts share them
}

// Tally is the Mark that a host has last written. The zero value is that of a new host.
type Tally struct {
	Mark
	Own uint8 `json:"own"` // the index of its counter
}

// Lacks reports whether the service has lost the write of a tally, unless a host has told a loss since.
func (m Mark) Lacks(t Tally) bool {
	return m.Told < t.Told || (m.Told == t.Told && m.merged(t.Mark) != m)
}

// merged returns the higher one of each number.
func (m Mark) merged(other Mark) Mark {
	m.Told = max(m.Told, other.Told)
	for i, count := range other.Counts {
		m.Counts[i] = max(m.Counts[i], count)
	}
	return m
}

// leastUsed chooses at random among equals, since a service that has lost its data no longer shows which ones are taken.
func (m Mark) leastUsed() uint8 {
	order := rand.Perm(len(m.Counts))
	return uint8(slices.MinFunc(order, func(a, b int) int { return int(int64(m.Counts[a]) - int64(m.Counts[b])) }))
}

var errMarkLost = errors.New("the lock service has lost data during the check")

// AdvanceMark stores and returns a tally that is above a host's last one. That also restores the counts of other hosts as far as this one
// has seen them, since its roster covers what theirs had then. It fails if the mark has fallen since the check has read it, because
// that would cover up the loss.
func AdvanceMark(ctx context.Context, store backend.PeriodStore, name string, read Mark, last Tally, toldLoss bool) (next Tally, err error) {
	err = recordRef{store, name}.update(ctx, minorBudget, func(rec *record, now time.Time) (bool, error) {
		if rec.Mark.merged(read) != rec.Mark {
			return false, errMarkLost
		}
		next = Tally{rec.Mark.merged(last.Mark), last.Own % uint8(len(read.Counts))}
		if last == (Tally{}) {
			next.Own = next.leastUsed()
		}
		if toldLoss { // the time also puts it above a loss that another host has told, if this one has erased that
			next.Told = max(next.Told+1, int64(millisOf(now)))
		}
		next.Counts[next.Own]++
		rec.Mark = next.Mark
		return true, nil
	})
	return next, err
}

// MarkHistory returns what dlock copy takes along of a check's record, or nil. Without it, a job that was forgotten just before a
// planned restart would look lost.
func MarkHistory(s backend.Status) *History {
	if !IsAlarmLock(s.Name) || !mayHave(s.Period, "mark") {
		return nil
	}
	return &History{Name: s.Name, rec: record{Mark: seenIn(s.Period).Mark}}
}

// StartID lets a check recognize a start later. Its time alone wouldn't do, since a copy may shift that.
type StartID struct {
	Hash  uint16
	At    int64 // in Unix milliseconds
	Ended bool  // it has a result, so it can no longer be withdrawn
}

func idsOf(starts []start) (ids []StartID) {
	for _, s := range starts {
		ids = append(ids, StartID{fingerprint([]string{s.Token}), int64(millisOf(s.Started)), s.Result != nil})
	}
	return ids
}
