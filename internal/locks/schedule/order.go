package schedule

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// turn is a run's place in the order of the runs with --replace and --supersede.
type turn struct {
	ID    uint16 `json:"id"`
	Asked int64  `json:"asked"` // Unix time in milliseconds on the clock of the service. It grows with each run
}

// Occasion is the same for all starts with --cron that belong to one scheduled time. It is empty for other runs.
type Occasion string

// Occasion returns that of this start.
func (j *Job) Occasion() Occasion {
	if j == nil || j.request.Cron == "" {
		return ""
	}
	return Occasion(fmt.Sprint(expressionID(j.request.Cron), j.request.From.Unix()))
}

// of returns what a run stores beside its turn. It matches no other turn, since earlier releases replace only that.
func (o Occasion) of(t turn) uint16 {
	if o == "" {
		return 0
	}
	return max(1, fingerprint([]string{string(o), fmt.Sprint(t.ID, t.Asked)}))
}

// ErrOutdated means that another run has asked later.
var ErrOutdated = errors.New("a newer run has asked for the lock")

// clockStep is the resolution of the coarsest clock of a service, the Date header of HTTP.
const clockStep = time.Second

// Turn is the place of one run in that order. Several goroutines may use it at once.
type Turn struct {
	// Occasion may be set before Take.
	Occasion Occasion

	place place
	asked boottime.Instant
	taken atomic.Pointer[turn] // nil until the service has stored it

	overtook atomic.Bool // see Overtook

	taking sync.Mutex
	first  bool // see Precede
	tried  turn // what the last write contained. Its answer may have been lost
}

// NewTurn notes the time at which a run asks for a lock. It sends no request.
func NewTurn(b backend.Backend, name string) *Turn {
	store, _ := b.(backend.PeriodStore)
	return &Turn{place: place{store, name}, asked: boottime.Now()}
}

// Taken reports whether Take has succeeded.
func (t *Turn) Taken() bool { return t.taken.Load() != nil }

// IsNewest reports whether p names this run as the newest. It accepts nil.
func (t *Turn) IsNewest(p *backend.PeriodRecord) bool {
	if p == nil || !t.Taken() {
		return false
	}
	rec, _ := decode(p.Text)
	return rec.Newest == *t.taken.Load()
}

// Precede makes this run older than any other that has a turn, unless that one has clearly asked before. Call it before
// Take.
func (t *Turn) Precede() {
	t.taking.Lock()
	defer t.taking.Unlock()
	t.first = true
}

// Overtook reports, once, whether Take has found such an older run after Precede.
func (t *Turn) Overtook() bool { return t.overtook.Swap(false) }

// Take stores that this run is the newest, or returns ErrOutdated. Later calls check that it still is, and store it again
// if the service has lost it. Take does not outlast an outage.
func (t *Turn) Take(ctx context.Context) error {
	if t.place.store == nil {
		return fmt.Errorf("%w: this lock cannot store the order of its runs", backend.ErrUnsupported)
	}
	t.taking.Lock()
	defer t.taking.Unlock()
	return afterConflicts(ctx, func() error {
		waited := boottime.Now().Sub(t.asked)
		err := t.place.updateOnce(ctx, func(rec *record, now time.Time) (bool, error) {
			own, err := t.follow(rec.Newest, now, waited)
			if err != nil {
				return false, err
			}
			changed := rec.Newest != own || !t.Taken() // a write without an answer may have reached only some servers
			rec.Newest, t.tried = own, own
			rec.NewestFor = t.Occasion.of(own)
			return changed, nil
		})
		if err == nil {
			t.taken.Store(new(t.tried))
		}
		return err
	})
}

// follow returns the turn of this run after the newest one. This run had waited so long when it began to read the record.
func (t *Turn) follow(newest turn, now time.Time, waited time.Duration) (turn, error) {
	if own := t.taken.Load(); own != nil {
		if newest != *own && newest.Asked >= own.Asked {
			return turn{}, ErrOutdated
		}
		return *own, nil
	}
	if newest == t.tried && newest != (turn{}) {
		return newest, nil
	}
	asked := now.Add(-boottime.Now().Sub(t.asked)).UnixMilli()
	if t.first && newest != (turn{}) {
		if newest.Asked >= asked-clockStep.Milliseconds() {
			return turn{}, ErrOutdated
		}
		t.overtook.Store(true)
	}
	// The other run may have reached the service first, although it asked later. A time in the future proves nothing,
	// since the clock was set back.
	if other := time.UnixMilli(newest.Asked); other.After(now.Add(clockStep-waited)) && !other.After(now) {
		return turn{}, ErrOutdated
	}
	return turn{ID: uint16(rand.Uint32()), Asked: max(asked, newest.Asked+1)}, nil
}
