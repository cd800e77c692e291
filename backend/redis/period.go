package redis

import (
	"context"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
)

var _ backend.PeriodStore = (*Backend)(nil)

// LoadPeriod returns what is stored about the starts of a periodic job.
func (b *Backend) LoadPeriod(ctx context.Context, name string) (backend.PeriodRecord, error) {
	k, err := b.keys(name, "")
	if err != nil {
		return backend.PeriodRecord{}, err
	}
	r, err := b.run(ctx, periodScript, k)
	if err != nil {
		return backend.PeriodRecord{}, err
	}
	return r.period(2), r.refusal()
}

// SwapPeriod stores text if the record is still old. The server then keeps the last run as long as the record.
func (b *Backend) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, keep time.Duration) (bool, error) {
	k, err := b.keys(name, "")
	if err != nil {
		return false, err
	}
	r, err := b.runReplicated(ctx, periodScript, k, name, old.Version, text, keep.Milliseconds())
	if err != nil {
		return false, err
	}
	return r.status() == "done", r.refusal()
}

// period reads "VERSION TEXT".
func (r reply) period(i int) backend.PeriodRecord {
	version, text, _ := strings.Cut(r.text(i), " ")
	p := backend.PeriodRecord{Version: version, Now: time.UnixMicro(r.number(1))}
	if text != "" {
		p.Text = []byte(text)
	}
	return p
}
