package redlock

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/internal/stored"
)

// history is what a lock remembers about the commands of its exclusive holders. Each of them reads it when it
// takes the lock, and writes its own to a majority of the servers before it counts as holder. So the
// history with the largest fencing token among those of any majority is the latest.
//
// The servers' clocks may differ, so all times are relative: a history is as old as its entry on the server.
type history struct {
	Fence uint64           `json:"fence"`
	Token string           `json:"token"`
	Run   *backend.LastRun `json:"run,omitempty"`  // of the holder that wrote this, until it releases the lock
	Last  *backend.LastRun `json:"last,omitempty"` // the run before

	unknown stored.Unknown
}

func (h history) encode() []byte {
	text, _ := stored.Marshal(h, h.unknown) // cannot fail
	return text
}

// after returns the history as it is after some more time.
func (h history) after(d time.Duration) history {
	h.Run, h.Last = later(h.Run, d), later(h.Last, d)
	return h
}

func later(r *backend.LastRun, d time.Duration) *backend.LastRun {
	if r == nil {
		return nil
	}
	c := *r
	c.Ago += d
	return &c
}

// replaces reports whether h was written after o. The end of a run replaces its beginning.
func (h history) replaces(o history) bool {
	return h.Fence > o.Fence || h.Fence == o.Fence && h.Run == nil && o.Run != nil
}

// lastBefore returns the last run before the holder with this token. A holder that did not release the
// lock has crashed or lost it, so its run has no result.
func (h history) lastBefore(token string) *backend.LastRun {
	if h.Run == nil || h.Token == token {
		return h.Last
	}
	return h.Run
}

// next returns the history to write for a new holder.
func (h history) next(fence uint64, c claim) history {
	n := history{Fence: fence, Token: c.Token, Last: h.lastBefore(c.Token), unknown: h.unknown}
	if c.Owner.Kind == backend.Run {
		n.Run = &backend.LastRun{Host: c.Owner.Host, AfterSuccess: n.Last.SinceSuccess(), Tracked: true}
	}
	return n
}

// released returns the history to write when the holder releases the lock.
func (h history) released(ran *backend.Result) history {
	if ran != nil && h.Run != nil {
		run := *h.Run
		run.Result = ran
		h.Last = &run
	}
	h.Run = nil
	return h
}

// latest returns the history that was written last.
func latest(states []state) (last history) {
	for _, s := range states {
		if s.history.replaces(last) {
			last = s.history
		}
	}
	return last
}

// groupRun is the run of a shared or slots holder. Such holders would overwrite each other's history. So each server
// keeps the latest of their runs apart from it.
type groupRun struct {
	Host   string          `json:"host"`
	Result *backend.Result `json:"result"`

	fence uint64
	ago   time.Duration
}

func parseGroupRuns(r redis.Reply) (runs []groupRun) {
	for i := range r {
		run := groupRun{fence: parseFence(r.List(i).Text(0)), ago: max(micros(r.List(i).Number(1)), 0)}
		if json.Unmarshal([]byte(r.List(i).Text(2)), &run) == nil {
			runs = append(runs, run)
		}
	}
	return runs
}

// groupRuns returns the last run and the last successful run of shared and slots holders. A crash counts only if most
// of these servers report it, since a single one may have missed the release.
func groupRuns(states []state) (last, success groupRun) {
	crashes := map[uint64]int{}
	for _, s := range states {
		for _, run := range s.runs {
			if run.Result == nil {
				if crashes[run.fence]++; crashes[run.fence] <= len(states)/2 {
					continue
				}
			} else if run.Result.ExitCode == 0 && run.fence > success.fence {
				success = run
			}
			if run.fence > last.fence || run.fence == last.fence && run.Result != nil {
				last = run
			}
		}
	}
	return last, success
}

// lastRun returns the last run in any mode, before that of the holder with this token.
func lastRun(states []state, token string) *backend.LastRun {
	h := latest(states)
	exclusive := h.lastBefore(token)
	group, success := groupRuns(states)
	if group.fence == 0 {
		return exclusive
	}
	last := backend.LastRun{Host: group.Host, Ago: group.ago, Result: group.Result, Tracked: true}
	if exclusive != nil && group.fence < h.Fence && exclusive.Ago < group.ago {
		last = *exclusive
	}
	var successes []time.Duration
	if since := exclusive.SinceSuccess(); since > 0 {
		successes = append(successes, since)
	}
	if success.fence > 0 {
		successes = append(successes, success.ago)
	}
	if len(successes) > 0 {
		last.AfterSuccess = max(slices.Min(successes)-last.Ago, time.Microsecond)
	}
	return &last
}
