package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
)

// Health describes a periodic job, apart from the other runs of its lock. A run is nil if none is known.
type Health struct {
	Period    string        // as --once-per accepts it
	Cron      string        // empty for --once-per
	Due       time.Time     // the next start, with the zone offset of the last
	In        time.Duration // until it may run again, or negative since then
	RetryOnly bool          // before Due, it runs only with --retry-failed

	Last      *backend.LastRun // its newest start
	Ended     *backend.LastRun // its newest start that is not running. Without a result, it has crashed
	Success   *backend.LastRun
	Refused   *backend.LastRun // the newest refused start. It has no result
	Unstarted *backend.LastRun // the newest start since Last that was due, but could not start the command
	Running   bool
	Blocked   bool // it is due, and a start since Last was refused

	Missed  bool    // it is Overdue, or has a Gap
	Overdue bool    // its next start is too late
	Gap     *Event  // it was overdue, and has started within the last hour
	Events  []Event // the newest first

	Outdated bool // it has since started with another schedule, so nobody expects another run
}

// Event is a start of a periodic job, or a gap between two starts.
type Event struct {
	backend.LastRun
	Kind    EventKind
	Running bool

	// Of a gap:
	Due      time.Time     // its first scheduled time. Zero for --once-per, where Ago is the end of its last period
	EndedAgo time.Duration // since the next start
}

// Failed reports whether the last run that has ended failed or crashed, or the command cannot be started.
func (h Health) Failed() bool { return h.Unstarted != nil || (h.Ended != nil && !h.Ended.Succeeded()) }

// Jobs returns the periodic jobs of a lock, in the order in which they are due.
func Jobs(s backend.Status) ([]Health, error) {
	if s.Period == nil {
		return nil, nil
	}
	rec, err := decode(s.Period.Text)
	if err != nil {
		return nil, err
	}
	return rec.jobs(s), nil
}

func (rec record) jobs(s backend.Status) (jobs []Health) {
	for _, length := range rec.periods() {
		job := rec.health(length, s)
		job.Outdated = rec.hasNewPeriod(length)
		jobs = append(jobs, job)
	}
	slices.SortStableFunc(jobs, func(a, b Health) int { return cmp.Compare(a.In, b.In) })
	return jobs
}

// periods returns the length of the period of each job that has started or has tried to.
func (rec record) periods() (lengths []time.Duration) {
	add := func(length time.Duration) {
		if length > 0 && !slices.Contains(lengths, length) {
			lengths = append(lengths, length)
		}
	}
	for _, s := range rec.Starts {
		add(s.Length)
	}
	for _, e := range rec.History {
		if e.wasDue() {
			add(lengthOf(e.Period))
		}
	}
	return lengths
}

func (rec record) startsOf(length time.Duration) []start {
	return slices.DeleteFunc(slices.Clone(rec.Starts), func(s start) bool { return s.Length != length })
}

// hasNewPeriod reports whether a job's command has since started with another period, or any command with --cron.
func (rec record) hasNewPeriod(length time.Duration) bool {
	i := slices.IndexFunc(rec.Starts, func(s start) bool { return s.Length == length })
	return i > 0 && slices.ContainsFunc(rec.Starts[:i], func(s start) bool {
		return s.Cron != "" || (!s.untracked() && s.Command == rec.Starts[i].Command)
	})
}

func (rec record) health(length time.Duration, lock backend.Status) Health {
	now, next := lock.Period.Now, rec.expected(length)
	h := Health{Cron: next.cron, Due: next.due, Overdue: rec.overdue(length, now)}
	h.addEvents(rec.events(length, lock))
	if mayRunUntracked(lock, length, next) {
		h.Overdue, h.Gap = false, nil
	}
	h.Missed = h.Overdue || h.Gap != nil
	unanswered := rec.unanswered(length)
	if starts := rec.startsOf(length); len(starts) > 0 {
		h.addStarts(starts, lock)
	} else {
		h.Period = unanswered[0].Period
		h.Due = cmp.Or(h.Due, unanswered[0].At.time())
	}
	h.In = h.Due.Sub(now)
	lastFailed := h.Last != nil && !h.Last.Succeeded() && !h.Running
	if lastFailed && slices.Contains(rec.Retry, h.Period) {
		h.RetryOnly = h.In > 0
		h.In = -h.Last.Ago
	}
	for _, e := range unanswered {
		if e.Kind == Unstarted {
			h.Unstarted = cmp.Or(h.Unstarted, new(e.run(now)))
		} else {
			h.Blocked = true
		}
	}
	return h
}

func (h *Health) addEvents(events []Event) {
	h.Events = events
	for _, e := range events {
		switch {
		case e.Kind == Refused:
			h.Refused = cmp.Or(h.Refused, &e.LastRun)
		case e.Kind == Missed && e.EndedAgo < gapShown:
			h.Gap = cmp.Or(h.Gap, &e)
		case e.Kind == Ran && e.Succeeded():
			h.Success = cmp.Or(h.Success, &e.LastRun)
		}
	}
}

func (h *Health) addStarts(starts []start, lock backend.Status) {
	h.Period = starts[0].Period
	h.Last = new(starts[0].run(lock.Period.Now))
	h.Running = starts[0].running(lock)
	if h.Running {
		starts = starts[1:]
	}
	if len(starts) > 0 {
		h.Ended = new(starts[0].run(lock.Period.Now))
	}
}

func (rec record) events(length time.Duration, lock backend.Status) (events []Event) {
	now := lock.Period.Now
	for i, s := range rec.startsOf(length) {
		events = append(events, Event{LastRun: s.run(now), Running: i == 0 && s.running(lock)})
	}
	for _, e := range rec.History {
		if lengthOf(e.Period) != length || !slices.Contains([]EventKind{Ran, Refused, Missed, Unstarted}, e.Kind) {
			continue
		}
		shown := Event{LastRun: e.run(now), Kind: e.Kind, EndedAgo: now.Sub(e.ended().time())}
		if e.Scheduled {
			shown.Due = e.At.time()
		}
		events = append(events, shown)
	}
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.Ago, b.Ago) })
	return events
}

// running reports whether the run still holds its lock. A run that was suspended while it waited may have another token
// than its start.
func (s start) running(lock backend.Status) bool {
	return s.Result == nil && slices.ContainsFunc(lock.Holders, func(h backend.Holder) bool {
		heldAtStart := h.Owner.Kind == backend.Run && shortHost(h.Owner.Host) == s.Host && h.Held > lock.Period.Now.Sub(s.Started)
		return h.Token != "" && h.Token == s.Token || heldAtStart
	})
}
