package schedule

import (
	"testing"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

func TestWithdrawnStart(t *testing.T) {
	for name, c := range map[string]struct {
		after, write time.Duration // until the host withdraws its start, and until the service has stored that
		answerLost   bool
		reported     bool
	}{
		"at once":                     {after: settled / 4, write: settled / 4},
		"after it has settled":        {after: settled, reported: true},
		"with a slow write":           {after: settled / 2, write: settled / 2, reported: true},
		"with a write that times out": {after: settled / 2, write: settled, answerLost: true, reported: true},
	} {
		for _, o := range []Options{cronIn(t, "0 2 * * *", time.UTC), {Period: named("day", time.UTC)}, {Period: calendar.Every(day)}} {
			s := &service{}
			j := s.job(o.at("2h"))
			if skip, err := j.Claim(t.Context(), nil); skip != nil || err != nil {
				t.Fatal(skip, err)
			}
			s.Now = s.Now.Add(c.after)
			calls := 0
			s.fails = func() bool {
				calls++
				afterFirstWrite := calls == 2
				if afterFirstWrite {
					s.Now = s.Now.Add(c.write)
				}
				return afterFirstWrite && c.answerLost
			}
			if err := j.Undo(t.Context(), 143); err != nil {
				t.Fatal(err)
			}
			jobs := s.jobsAt(t, mondayPlus("2h1m"))
			reported := len(jobs) == 1 && jobs[0].Failed() && jobs[0].Unstarted.Result.ExitCode == 143
			if reported != c.reported {
				t.Errorf("%s, %v: the check finds %+v", name, o.Period, jobs)
			}
			s.mustRun(t, o.at("2h2m"))
			if s.onlyJob(t, "2h3m").Failed() {
				t.Errorf("%s, %v: reported beside a run", name, o.Period)
			}
		}
	}
}
