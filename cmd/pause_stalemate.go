package cmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/secret"
)

// explainStalemate prints even with --quiet, since nothing else would end the wait.
func (a *app) explainStalemate(s engine.Stalemate) {
	const waiting = "this pause is waiting for the job"
	first := s.Paused[0]
	name := secret.HideInName(first.Name)
	paused := name + ", which is " + status.PauseNotice(schedule.PauseOf(first)).Describe(time.Now())
	condition := "nobody relies on the pause of " + name + " yet"
	resume := a.settings.suggest("resume", first.Name)
	switch {
	case len(s.Paused) > 1:
		var names []string
		for _, lock := range s.Paused {
			names = append(names, secret.HideInName(lock.Name))
		}
		a.ui.Warn(s.Awaited, "%s. This lock service can't show whether the job is waiting for one of these paused locks: %s", waiting, strings.Join(names, " "))
		condition = "the job needs one of them and nobody relies on its pause yet"
		resume = a.settings.suggest("resume", "NAME")
	case s.Waiter == nil:
		a.ui.Warn(s.Awaited, "%s. This lock service can't show whether the job is waiting for %s", waiting, paused)
		condition = fmt.Sprintf("the job needs %s and %s", name, condition)
	case s.IsCertain:
		a.ui.Warn(s.Awaited, "%s, but that can't finish: %s is waiting for %s", waiting, status.DescribeOwner(*s.Waiter), paused)
	default:
		a.ui.Warn(s.Awaited, "%s, while %s is waiting for %s", waiting, status.DescribeOwner(*s.Waiter), paused)
		condition = "that run is part of the job and " + condition
	}
	again := "and pause it again afterward"
	if s.IsListed {
		again = "which this command will pause again"
	}
	a.ui.Print("hint", "", "if "+condition+", resume that lock, "+again+": "+resume)
}
