package etcd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/rules/record"
)

// storedPeriod is the value of the key of a period. The text is a string, so that no release takes it for a run.
type storedPeriod struct {
	queued.Format
	Text string `json:"period"`
}

// decodePeriod returns the period in a key, which may be nil.
func decodePeriod(p *pair, now record.Time) (backend.PeriodRecord, storedPeriod, error) {
	r, value := backend.PeriodRecord{Now: time.UnixMicro(int64(now))}, storedPeriod{}
	if p == nil {
		return r, value, nil
	}
	if err := queued.Decode("the period", p.Value, &value, &value.Format); queued.IsNewer(err) {
		return r, value, err
	} else if err != nil || value.Text == "" {
		return r, value, backend.DamagedPeriod("the key " + string(p.Key))
	}
	r.Text, r.Version = []byte(value.Text), fmt.Sprintf("%d %s", p.Changed, p.Value)
	return r, value, nil
}

// seenPeriod returns the key in a version of decodePeriod, or nil if there was none. The version contains the value, so that
// a swap can keep its unknown fields without reading it again.
func seenPeriod(version string) *pair {
	revision, value, found := strings.Cut(version, " ")
	if !found {
		return nil
	}
	changed, _ := strconv.ParseInt(revision, 10, 64)
	return &pair{Changed: changed, Value: []byte(value)}
}

// LoadPeriod returns the period of a lock.
func (b *Backend) LoadPeriod(ctx context.Context, name string) (backend.PeriodRecord, error) {
	k, err := b.keys(name)
	if err != nil {
		return backend.PeriodRecord{}, err
	}
	s, err := b.readWith(ctx, k, txn{Success: []object{get(one(k.period()))}})
	if err != nil {
		return backend.PeriodRecord{}, err
	}
	r, _, err := decodePeriod(s.period, b.clock.Now())
	return r, err
}

// SwapPeriod stores the period of a lock, unless it has changed.
func (b *Backend) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, _ time.Duration) (bool, error) {
	k, err := b.keys(name)
	if err != nil {
		return false, err
	}
	seen := seenPeriod(old.Version)
	_, value, err := decodePeriod(seen, 0)
	if err != nil {
		return false, err
	}
	value.Text = string(text)
	key := k.period()
	r, err := b.txn(ctx, txn{
		Compare: []object{unchanged(key, cmp.Or(seen, &pair{}).Changed)},
		Success: []object{put(key, value, 0)}, Failure: []object{get(one(key))}, once: true,
	})
	if err == nil && !r.ok {
		_, _, err = decodePeriod(newState(k, r).period, 0) // it may be damaged, or of a newer format
	}
	return r.ok, err
}
