package verdict

import (
	"fmt"
	"path/filepath"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/text"
)

// hasLostLog reports whether the last run has succeeded without its whole log. After a failure, the job's own finding says that.
func hasLostLog(job schedule.Health) bool {
	return job.Log != nil && job.Log.Unopened != "" && job.Ended.Succeeded()
}

// lostLogFinding describes such a run, which may also be one without a schedule. Only the next run ends it.
func (r report) lostLogFinding(s backend.Status, period string, run backend.LastRun, log schedule.Log) Finding {
	dir, file := text.ShellQuote(filepath.Dir(log.Path)), text.ShellQuote(log.Path)
	return Finding{
		Lock: s.Name, Kind: LostLog, Subject: period, Ago: run.Ago,
		Text: fmt.Sprintf("problem: the run from %s succeeded, but could not write its log %s: %s", r.DescribeStart(run), log.Path, log.Unopened),
		Log:  []string{fmt.Sprintf("  hint: on that host, check the log's disk and permissions: df -h %s; ls -ld %s %s", dir, dir, file)},
	}
}
