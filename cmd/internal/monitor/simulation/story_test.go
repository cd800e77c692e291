package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/calendar"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// To repeat one story: go test -run 'TestStories/edits/^17$', with DLOCK_FULL=1 for a high number.
func TestStories(t *testing.T) {
	for name, actions := range map[string][]action{
		"edits":       {try, try, edit, edit, edit, stop},
		"faults":      {try, edit, breakJob, breakJob, stop},
		"on call":     {edit, breakJob, stop, pause, pause, silence, silence},
		"maintenance": {breakJob, pause, pause, pauseAll, pauseAll, silence, deafen},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range stories() {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					virtualtime.Test(t, func(t *testing.T) {
						s := newStory(t, uint64(seed))
						s.sharesLock = name == "maintenance"
						s.play(actions)
					})
				})
			}
		})
	}
}

// stories returns how many of each kind to play.
func stories() int {
	if integration.Full() {
		return 300
	}
	return integration.Rounds(24)
}

// story is a daily and a frequent job, and what people do to them.
type story struct {
	*world
	random          *rand.Rand
	daily, frequent *job
	later           []event
	checks          int
}

// action begins something that a person does, unless it makes no sense now.
type action func(*story)

type event struct {
	at time.Time
	do func()
}

func newStory(t *testing.T, seed uint64) *story {
	random := rand.New(rand.NewPCG(18, seed))
	s := &story{world: newWorld(t, 1+random.IntN(3)), random: random}
	s.receive = s.read
	time.Sleep(time.Until(time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).Add(s.between(0, day))))
	s.daily = s.add("daily", s.newDailySchedule(nil))
	s.frequent = s.add("frequent", []string{"*/20 * * * *", "15 * * * *", "30 */6 * * *"}[random.IntN(3)])
	return s
}

// add gives all hosts a line, and runs its job for the first time.
func (s *story) add(name, expression string) *job {
	j := &job{story: s, name: name, wanted: expression, schedules: []string{expression}}
	s.note("%d hosts have %s at %s", len(s.hosts), name, expression)
	for _, h := range s.hosts {
		h.crontab[name] = s.cron(expression)
	}
	j.startOn(s.hosts[0])
	return j
}

func (s *story) jobs() []*job { return []*job{s.daily, s.frequent} }

func (s *story) anyJob() *job { return s.jobs()[s.random.IntN(2)] }

// between returns a multiple of the beat.
func (s *story) between(least, most time.Duration) time.Duration {
	return least + time.Duration(s.random.Int64N(int64((most-least)/beat)+1))*beat
}

func (s *story) after(d time.Duration, do func()) {
	s.later = append(s.later, event{time.Now().Truncate(beat).Add(d), do})
}

// play lets people act for a day and a half. After that, all must be well again once each job has had its next run.
func (s *story) play(actions []action) {
	for end := time.Now().Add(36 * time.Hour); time.Now().Before(end); {
		for next := time.Now().Add(s.between(time.Hour, 5*time.Hour)); time.Now().Before(next); {
			s.nextBeat()
		}
		actions[s.random.IntN(len(actions))](s)
	}
	for len(s.later) > 0 {
		s.nextBeat()
	}
	calm := time.Now()
	for slices.ContainsFunc(s.jobs(), func(j *job) bool { return j.runs[len(j.runs)-1].Before(calm) }) {
		s.nextBeat()
	}
	for range (time.Hour + 2*checkPause) / beat {
		s.nextBeat()
	}
	for _, j := range s.jobs() {
		j.judgeEnd()
	}
}

func (s *story) nextBeat() {
	now := time.Now().Truncate(beat).Add(beat)
	time.Sleep(time.Until(now))
	events := s.later
	s.later = nil
	for _, e := range events {
		if e.at.After(now) {
			s.later = append(s.later, e)
		} else {
			e.do()
		}
	}
	for _, j := range s.jobs() {
		for _, i := range s.random.Perm(len(s.hosts)) {
			if at, _ := s.hosts[i].crontab[j.name].Window(now); at.Equal(now) && !j.stopped {
				j.startOn(s.hosts[i])
			}
		}
	}
	time.Sleep(time.Until(now.Add(time.Minute)))
	if !now.Equal(now.Truncate(checkPause)) {
		return
	}
	s.checks++
	s.check(s.hosts[s.checks%len(s.hosts)])
	for _, j := range s.jobs() {
		if !s.isDeaf {
			j.judge()
		}
	}
}

// newDailySchedule avoids the earlier ones, since going back to a time that has passed is documented to raise an alarm.
func (s *story) newDailySchedule(earlier []string) string {
	for {
		if expression := fmt.Sprint(15*s.random.IntN(4), " ", s.random.IntN(24), " * * *"); !slices.Contains(earlier, expression) {
			return expression
		}
	}
}

func (j *job) deploy(h *host, period calendar.Period) {
	expression, _ := period.Expression()
	j.note("%s has %s at %s", h.name, j.name, expression)
	h.crontab[j.name] = period
	if _, next := period.Window(time.Now().Add(-time.Minute)); skipsDate(j.lastStart, next) {
		j.losses = append(j.losses, time.Now())
	}
	j.checkOnAllHostsSoon()
}

// checkOnAllHostsSoon makes up for the hosts taking turns. Real ones all check every five minutes, and so see an edit before its time.
func (s *story) checkOnAllHostsSoon() {
	s.after(0, func() {
		for _, h := range s.hosts {
			s.check(h)
		}
	})
}

// try runs the daily job in each beat for a moment, and puts its line back. A second trial right after that would go back to the
// last start's schedule.
func try(s *story) {
	j := s.daily
	if j.stopped || j.ownNext.Sub(j.lastStart) <= beat {
		return
	}
	for _, h := range s.hosts {
		j.deploy(h, s.cron("*/5 * * * *"))
	}
	s.after(s.between(2*beat, 4*beat), func() {
		for _, h := range s.hosts {
			j.deploy(h, s.cron(j.wanted))
		}
	})
}

// edit moves the daily job, on one host after the other. A record has room for four schedules, and a trial's end takes one.
func edit(s *story) {
	j := s.daily
	if j.stopped || j.edits == 3 {
		return
	}
	j.edits++
	j.wanted = s.newDailySchedule(j.schedules)
	j.schedules = append(j.schedules, j.wanted)
	for _, h := range s.hosts {
		s.after(s.between(beat, 5*beat), func() { j.deploy(h, s.cron(j.wanted)) })
	}
}

func breakJob(s *story) {
	j := s.anyJob()
	if j.broken {
		return
	}
	s.note("%s breaks", j.name)
	j.broken = true
	s.after(s.between(2*beat, 20*time.Hour), func() {
		s.note("%s is fixed", j.name)
		j.broken = false
	})
}

// stop keeps the job's line from reaching dlock, as a failing cd would, until that must have been reported.
func stop(s *story) {
	j := s.anyJob()
	if j.stopped {
		return
	}
	j.missedAt = j.latestDue().Add(maxLate)
	s.note("%s stops", j.name)
	j.stopped = true
	s.after(time.Until(j.missedAt)+s.between(2*checkPause, 3*time.Hour), func() {
		s.note("%s starts again", j.name)
		j.stopped = false
		j.losses = append(j.losses, time.Now())
	})
}

func pause(s *story) { s.pauseAWhile(s.anyJob().name) }

func pauseAll(s *story) { s.pauseAWhile(allJobs) }

// pauseAWhile lets half of its pauses run out, and resumes the others.
func (s *story) pauseAWhile(name string) {
	d := s.between(time.Hour, 22*time.Hour)
	s.note("%s is paused for %v", name, d)
	s.pause(name, d)
	if s.random.IntN(2) == 0 {
		s.after(d+beat, func() {})
		return
	}
	s.after(s.between(beat, d), func() {
		s.note("%s is resumed", name)
		s.resume(name)
	})
}

// deafen lets all deliveries fail for some hours.
func deafen(s *story) {
	if s.isDeaf {
		return
	}
	s.note("the receiver is down")
	s.isDeaf = true
	s.after(s.between(time.Hour, 12*time.Hour), func() {
		s.note("the receiver is back")
		s.isDeaf = false
	})
}

// silence also ends half of its silences early.
func silence(s *story) {
	j, d := s.anyJob(), s.between(time.Hour, 22*time.Hour)
	set := func(d time.Duration) {
		s.note("%s is silenced for %v", j.name, d)
		s.silence(j.name, d)
		j.silentUntil = time.Now().Add(d)
	}
	set(d)
	if s.random.IntN(2) == 0 {
		s.after(d+beat, func() {})
		return
	}
	s.after(s.between(beat, d), func() { set(0) })
}
