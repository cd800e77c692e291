package place

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd/internal/monitor/lint"
	"github.com/dlock/dlock/engine"
)

// Two URLs don't show whether they lead to one server, but its locks do.

// mostCompared is how many locks are enough to show a difference.
const mostCompared = 8

// TellServersApart asks isOther about each URL that differs from the shell's among the user's own lines for these locks. It passes
// one such line, and some of its locks. Root never connects to a server that another user has chosen.
func (runs Runs) TellServersApart(names []string, isOther func(line lint.Start, names []string) bool) {
	type server struct {
		runs  []*run
		names []string
	}
	servers := map[string]server{}
	for _, name := range names {
		for _, r := range runs.of(name) {
			if r.hasOtherURL && !r.Run.OtherUser && r.namespace == same {
				s := servers[r.Run.Place]
				servers[r.Run.Place] = server{append(s.runs, r), append(s.names, name)}
			}
		}
	}
	for _, s := range servers {
		if names := slices.Compact(s.names); isOther(s.runs[0].Start, names[:min(len(names), mostCompared)]) {
			for _, r := range s.runs {
				r.service = different
			}
		}
	}
}

// CanOpen reports whether this process has each variable with which a line fills the gaps in its URL.
func CanOpen(url string, line lint.Start) bool {
	return !slices.ContainsFunc(services.Variables(url), func(name string) bool {
		value, set := line.Variables()(name)
		return set && value != os.Getenv(name)
	})
}

// ShowDifferentLocks reports whether two services certainly disagree about one of these locks. It reads ours twice, since a job may
// change a lock in between.
func ShowDifferentLocks(ctx context.Context, ours, theirs *engine.Service, names []string) bool {
	var seen [3]map[string]string
	for i, service := range []*engine.Service{ours, theirs, ours} {
		if seen[i] = summaries(ctx, service, names); len(seen[i]) < len(names) {
			return false
		}
	}
	return slices.ContainsFunc(names, func(name string) bool { return seen[0][name] == seen[2][name] && seen[0][name] != seen[1][name] })
}

// summaries returns the parts of each readable lock that only change when a job does something.
func summaries(ctx context.Context, service *engine.Service, names []string) map[string]string {
	ctx, cancel := retry.WithTimeout(ctx, retry.ShortTimeout)
	defer cancel()
	list, _ := service.InspectOnce(ctx, names...) // after an error, it's empty
	found := map[string]string{}
	for _, s := range list {
		if s.Err == nil {
			found[s.Name] = summary(s)
		}
	}
	return found
}

func summary(s backend.Status) string {
	var parts []string
	for _, h := range s.Holders {
		parts = append(parts, h.Token)
	}
	slices.Sort(parts)
	if s.Last != nil && s.Last.Result != nil {
		parts = append(parts, fmt.Sprint(s.Last.Host, *s.Last.Result))
	}
	if s.Period != nil {
		parts = append(parts, string(s.Period.Text))
	}
	return fmt.Sprintf("%q", parts)
}
