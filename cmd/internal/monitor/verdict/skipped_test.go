package verdict

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/status"
)

func TestSkippedOncePerRunIsToldAfterAnHour(t *testing.T) {
	const record = `{"version":3,
		"skipped":[{"host":"web1","period":"1d","length":86400000000000,"asked":"2027-02-01T02:00:00Z","started":"2027-02-01T02:00:00Z"}],
		"history":[{"k":"refused","p":"1d","t":1801447200000,"u":1801524960000,"i":"ABCD","z":true}]}`
	skippedAt := time.Date(2027, 2, 1, 2, 0, 0, 0, time.UTC)
	for after, want := range map[time.Duration]int{59 * time.Minute: 0, 61 * time.Minute: 1} {
		now := skippedAt.Add(after)
		lock := backend.Status{Name: "invoices", Period: &backend.PeriodRecord{Text: []byte(record), Now: now}}
		checked := Check(status.Report{Locks: []backend.Status{lock}, Time: now}, suggest)
		if len(checked.SkippedRuns) != want || len(checked.Findings) > 0 {
			t.Errorf("after %v: %+v, %+v", after, checked.SkippedRuns, checked.Findings)
		}
	}
}
