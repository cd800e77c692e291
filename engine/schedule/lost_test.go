package schedule

import (
	"testing"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

func TestLossIsOnlyNotedWithoutALaterStart(t *testing.T) {
	for _, o := range []Options{cronIn(t, "@daily", time.UTC), {Period: calendar.Every(24 * time.Hour)}} {
		for _, startedAgain := range []bool{false, true} {
			s := &service{}
			s.mustRun(t, o.at("0s").unfinished())
			lost := s.lastJob
			s.Text = nil
			if startedAgain {
				s.mustRun(t, o.at("1h"))
			}
			before := string(s.Text)
			if err := lost.NoteLost(t.Context(), 76); err != nil {
				t.Fatal(err)
			}
			if noted := string(s.Text) != before; noted == startedAgain {
				t.Errorf("%v, started again: %v, but the record is %s", o.Period, startedAgain, s.Text)
			}
		}
	}
}
