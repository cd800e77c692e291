package consul

import (
	"context"
	"strconv"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
)

// periodOf returns the period in a key, which may be nil.
func periodOf(p *api.KVPair, now record.Time) backend.PeriodRecord {
	r := backend.PeriodRecord{Now: time.UnixMicro(int64(now))}
	if p != nil {
		r.Text, r.Version = p.Value, strconv.FormatUint(p.ModifyIndex, 10)
	}
	return r
}

// LoadPeriod returns the period of a lock.
func (b *Backend) LoadPeriod(ctx context.Context, name string) (backend.PeriodRecord, error) {
	k, err := b.keys(name)
	if err != nil {
		return backend.PeriodRecord{}, err
	}
	r, err := b.txn(ctx, readTree(k.period()))
	return periodOf(r.last(k.period()), b.clock.Now()), unchanged(err)
}

// SwapPeriod stores the period of a lock, unless it has changed.
func (b *Backend) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, _ time.Duration) (bool, error) {
	k, err := b.keys(name)
	if err != nil {
		return false, err
	}
	index, _ := strconv.ParseUint(old.Version, 10, 64) // 0 stands for a missing key
	// With new flags, the key gets a new index even if the text is the same.
	r, err := b.txn(ctx, &api.KVTxnOp{Verb: api.KVCAS, Key: k.period(), Value: text, Index: index, Flags: index})
	return r.ok, err
}
