package schedule

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStartByHandRaisesNoZoneAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cron, person := cronIn(t, "0 2 * * *", time.UTC), cronIn(t, "0 2 * * *", zone(t, "Europe/Berlin"))
		byHand := func(when string) attempt {
			a := person.at(when)
			a.ByHand = true
			return a
		}
		for name, starts := range map[string][2]attempt{
			"the person is skipped": {cron.at("2h"), byHand("9h")},
			"cron is skipped":       {byHand("1h30m"), cron.at("2h")},
		} {
			s := &service{}
			s.mustRun(t, starts[0])
			if ran, _ := s.run(t.Context(), starts[1]); ran || s.onlyJob(t, "10h").OtherZone != nil {
				t.Errorf("%s: ran is %v, and the record is %s", name, ran, s.Text)
			}
		}
	})
}
