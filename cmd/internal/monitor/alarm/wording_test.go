package alarm

import (
	"regexp"
	"testing"
	"time"
)

func TestAlarmGivesOneTimeForEachRun(t *testing.T) {
	for _, exitCodes := range [][]int{{22, 23}, {22, 23, 0}} {
		simulate(t, func(f *fleet) {
			for _, exitCode := range exitCodes {
				run := f.askTimed("sync", f.cron("* * * * *"), 0).start()
				time.Sleep(5 * time.Second)
				run.end(exitCode)
				time.Sleep(55 * time.Second)
			}
			f.round()
			message := f.want("1 new alarm")
			if times := regexp.MustCompile(`\d\d:\d\d:\d\d`).FindAllString(message, -1); len(times) != len(exitCodes) {
				t.Errorf("%d times for %d runs:\n%s", len(times), len(exitCodes), message)
			}
		})
	}
}
