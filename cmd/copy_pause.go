package cmd

import (
	"cmp"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/text"
)

// isDetached reports whether a holder comes from dlock pause or dlock acquire.
func isDetached(h backend.Holder) bool { return h.Owner.Kind == backend.Detached && !h.Owner.MinHold }

// longestPause returns the pause of a lock that ends last, among those that keep out the same jobs as mode, or nil.
func longestPause(s backend.Status, mode backend.Mode) *schedule.Pause {
	if p := schedule.PauseOf(s); p != nil {
		return p
	}
	pauses := slices.DeleteFunc(slices.Clone(s.Holders), func(h backend.Holder) bool {
		return !isDetached(h) || (h.Mode.Kind != backend.Exclusive && h.Mode != mode)
	})
	if len(pauses) == 0 {
		return nil
	}
	last := slices.MaxFunc(pauses, func(a, b backend.Holder) int { return cmp.Compare(a.Left, b.Left) })
	return &schedule.Pause{Holder: last, EndsIn: last.Left}
}

// isAboutAsLong allows for a person who rounds the time, and for the delay between reading the two services.
func isAboutAsLong(d, wanted time.Duration) bool { return d >= wanted-wanted/10 }

// pauseHint says how to move the pause of a lock to the destination, or returns "" if nothing is left to do. All holders of here
// must be pauses.
func pauseHint(to destination, here, there backend.Status) string {
	mode := here.Holders[0].Mode
	pause, moved := longestPause(here, mode), longestPause(there, mode)
	if moved != nil && isAboutAsLong(moved.EndsIn, pause.EndsIn) {
		return ""
	}
	command, longest := pauseCommand(to, here.Name, pause, moved)
	switch {
	case !isAboutAsLong(longest, pause.EndsIn):
		return "a pause in the destination lasts at most " + text.Exact(longest) + ", so you'll have to extend it in time. " +
			"Take it there, end this one, and copy again: " + command
	case moved != nil:
		return "the pause in the destination ends sooner, so extend it, and copy again: " + command
	}
	return "if this is a pause, take it in the destination too, and copy again: " + command
}

// pauseCommand returns the command that takes a pause in the destination for the time that it has left, and the longest time that
// this command accepts. If the destination has a shorter pause, the command extends that one instead of waiting behind it.
func pauseCommand(to destination, name string, pause, shorter *schedule.Pause) (command string, longest time.Duration) {
	left := max(pause.EndsIn, 0).Truncate(time.Minute) + time.Minute
	var reason string
	if pause.Owner.Reason != "" {
		reason = " --reason " + text.ShellQuote(pause.Owner.Reason)
	}
	if schedule.IsPause(cmp.Or(shorter, pause).Owner) {
		longest = engine.LongestPause(to.Limits())
		// The destination doesn't know a job that has no history.
		return mistakes.Command("pause"+to.flags()+" --allow-unknown --for "+text.Exact(min(left, longest))+reason, name), longest
	}
	longest = to.Limits().MaxTTL
	ttl := " --ttl " + text.Exact(min(left, longest))
	if shorter != nil {
		return mistakes.Command("renew"+to.flags()+ttl, name, "TOKEN"), longest
	}
	return mistakes.Command("acquire"+to.flags()+ttl+reason, name), longest
}
