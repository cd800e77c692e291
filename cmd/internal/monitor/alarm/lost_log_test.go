package alarm

import (
	"slices"
	"testing"
	"time"

	"github.com/dlock/dlock/cmd/internal/monitor/verdict"
)

// A log can stay unwritable for months. Its alarm must neither delay the job's recovery, nor pass for a later problem.
func TestLostLogHidesNothing(t *testing.T) {
	simulate(t, func(f *fleet) {
		f.others = []verdict.Finding{{Lock: "stuck", Kind: verdict.LostLog, Text: "problem: the log"}}
		f.round()
		f.want("1 new alarm")
		for range 2 {
			f.jobs.record("stuck").Text = nil
			f.runWith("stuck", rarely, 1)
			f.round()
			f.runWith("stuck", rarely, 0)
			f.round()
			f.pass(time.Hour, func(since time.Duration) { f.suspended = since == 0 })
			f.want(slices.Repeat([]string{"1 new alarm, 1 alarm still open", "1 recovered, 1 alarm still open"}, 2)...)
		}
		f.others = nil
		f.pass(time.Hour, nil)
		contains(t, f.want("1 recovered"), "\nstuck: recovered: there is no longer a problem with its log")
	})
}
