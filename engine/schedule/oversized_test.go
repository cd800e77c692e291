package schedule

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
)

func TestOversizedHistoryIsDamaged(t *testing.T) {
	text := `{"version":3,"starts":[` + strings.Repeat(`{"length":1},`, 2000) + `{}]}`
	_, err := Jobs(backend.Status{Period: &backend.PeriodRecord{Text: []byte(text)}})
	if err == nil || !strings.Contains(err.Error(), "history is damaged") {
		t.Errorf("got %v", err)
	}
}
