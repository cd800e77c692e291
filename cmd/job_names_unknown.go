package cmd

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/mistakes"
	"github.com/dlock/dlock/cmd/internal/place"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/secret"
)

// refuseLists finds an unknown name that is really a list of jobs, a piece of one, or a pattern. Even --allow-unknown must not
// accept that, because dlock would confirm a pause that keeps no job out.
func (a *app) refuseLists(j jobNames, jobs namedJobs, runs place.Runs) error {
	known := sync.OnceValues(func() ([]string, error) {
		all, err := jobs.service.Inspect(context.Background())
		names := runs.Names() // after a loss of data, only the crontabs know the jobs
		for _, s := range slices.DeleteFunc(all, func(s backend.Status) bool { return !hasJob(s) }) {
			names = append(names, s.Name)
		}
		return names, err
	})
	for _, s := range jobs.list {
		if hasJob(s) || (j.subcommand == "resume" && s.Listed()) || !strings.ContainsAny(s.Name, "*?[, ") {
			continue
		}
		isList := strings.HasSuffix(s.Name, ",")
		if !isList {
			names, err := known()
			if backend.Retryable(err) { // a user who may not list the locks can still pause a new job
				return err
			}
			isList = !slices.Contains(names, s.Name) && listsOneOf(s.Name, names)
		}
		if isList {
			return &exitError{
				code: exitUsage, lock: s.Name, msg: "this isn't the name of one job, so nothing was changed",
				hint: "name each job in full, with spaces between them and no commas",
			}
		}
	}
	return nil
}

// listsOneOf reports whether a part of a list is one of the names, or a pattern for one.
func listsOneOf(list string, names []string) bool {
	flat := strings.NewReplacer("/", " ").Replace // path.Match would stop at a slash
	for part := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		for _, name := range names {
			if matches, _ := path.Match(flat(part), flat(name)); matches {
				return true
			}
		}
	}
	return false
}

// refuseUnknown lists all unknown names, so that nobody adds --allow-unknown for a new job, and overlooks a typo behind it.
func (a *app) refuseUnknown(j jobNames, jobs namedJobs) error {
	var unknown []string
	for _, s := range jobs.list {
		if !j.isKnown(s) || schedule.IsAlarmLock(s.Name) {
			unknown = append(unknown, secret.HideInName(s.Name))
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	hint := "to see the names: " + a.settings.suggest("inspect")
	if near := similarNames(unknown, namesInUse(jobs.service, isUsed)); len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "? T" + hint[1:]
	}
	if j.subcommand == "pause" {
		hint += ". If the job is new, or its history is lost, add --allow-unknown"
	}
	subject := "this name"
	if len(unknown) > 1 {
		subject = "these names"
	}
	return &exitError{
		code: exitUsage, lock: strings.Join(unknown, ", "), hint: hint,
		msg: "no job has run under " + subject + ", so nothing was changed. The lock service is " + status.DescribeService(jobs.service.Limits()),
	}
}

// similarNames returns a few names that the first unknown ones may be typos of.
func similarNames(unknown, inUse []string) (near []string) {
	const mostCompared, mostShown = 20, 3
	for _, name := range unknown[:min(len(unknown), mostCompared)] {
		near = append(near, mistakes.Similar(name, inUse)...)
	}
	return near[:min(len(near), mostShown)]
}
