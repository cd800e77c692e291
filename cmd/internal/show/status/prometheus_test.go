package status

import (
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/dlock/dlock/backend"
)

func withHistory(name, starts string) backend.Status {
	return backend.Status{Name: name, Period: &backend.PeriodRecord{Now: time.Now(), Text: []byte(`{"version":3,"starts":[` + starts + `]}`)}}
}

// One invalid line makes node_exporter drop the whole file, and with it every job's metrics.
func TestForgedRecordsGiveValidMetrics(t *testing.T) {
	start := func(fields string) string {
		return `{"started":"` + time.Now().Format(time.RFC3339) + `",` + fields + `}`
	}
	starts := start(`"length":3600000000000,"period":"a\r\u001b"`) + "," + start(`"length":86400000000000,"period":"a\r\u001b"`)
	var out strings.Builder
	r := Report{Locks: []backend.Status{withHistory("j", starts), {Name: "k\xfe"}, {Name: "k\xff"}}}
	if err := r.WritePrometheus(&out); err != nil || !strings.Contains(out.String(), `period="a`) {
		t.Fatalf("%v\n%s", err, &out)
	}
	seen := map[string]bool{}
	for line := range strings.SplitSeq(out.String(), "\n") {
		series, _, _ := strings.Cut(line, "} ")
		if seen[series] || strings.ContainsFunc(line, unicode.IsControl) {
			t.Errorf("repeated or invalid: %q", line)
		}
		seen[series] = true
	}
}
