package alarm

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
	"github.com/dlock/dlock/engine/schedule"
)

func (f *fleet) silence(name string, d time.Duration) {
	_, err := schedule.SetSilence(f.t.Context(), &f.jobs, name, backend.Owner{User: "ann", Host: "laptop"}, d)
	f.must(err)
}

func TestReminderOffersASilence(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.run("invoices", "0 0 1 * *", 3)
		f.pass(pause, nil)
		f.want("1 new alarm")
		f.pass(day+pause, nil)
		contains(t, f.want("reminder, 1 alarm still open"), "dlock silence --for 3d invoices")

		f.silence("invoices", 3*day)
		f.pass(3*day-pause, nil)
		contains(t, f.want("1 silenced"), "invoices: silenced by ann@laptop")
		f.pass(2*pause, nil)
		contains(t, f.want("1 new alarm"), "invoices: failed", "its silence has ended")
	})
}

func TestSilenceCoversALostLog(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.others = []verdict.Finding{{Lock: "healthy", Kind: verdict.LostLog, Text: "problem: the log"}}
		f.pass(pause, nil)
		f.want("1 new alarm")
		f.silence("healthy", 2*time.Hour)
		f.pass(2*time.Hour-pause, nil)
		contains(t, f.want("1 silenced"), "\nhealthy: silenced by")
		f.pass(2*pause, nil)
		contains(t, f.want("1 new alarm"), "\nhealthy: problem: the log")
	})
}
