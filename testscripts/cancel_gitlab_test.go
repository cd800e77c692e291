//go:build testall

package testscripts

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// shellJob is a job of GitLab's shell executor. Its top shell leads a session, and runs the user's lines in a subshell.
type shellJob struct {
	t   *testing.T
	dir string
	top *os.Process
}

func startShellJob(t *testing.T, dir, line string) shellJob {
	c := shell(dir, dir, `(eval "$LINE"; echo "exit code $?") >log 2>&1 & wait`)
	c.Env = append(c.Env, "CI=true", "GITLAB_CI=true", "LINE="+line)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
		_ = c.Wait()
	})
	return shellJob{t, dir, c.Process}
}

// await waits for a text in the log of the job, and returns that log.
func (j shellJob) await(text string) (log string) {
	j.t.Helper()
	if !backendtest.Poll(patience, func() bool {
		data, _ := os.ReadFile(filepath.Join(j.dir, "log"))
		log = string(data)
		return strings.Contains(log, text)
	}) {
		j.t.Fatalf("no %q in the log:\n%s", text, log)
	}
	return log
}

// cancel kills only the top shell, and leaves it a zombie.
func (j shellJob) cancel() {
	if err := j.top.Kill(); err != nil {
		j.t.Fatal(err)
	}
	backendtest.Eventually(j.t, "the end of the top shell", func() bool {
		p, err := proc.Get(j.top.Pid)
		return err != nil || p.Zombie
	})
}

// cancelWaiter cancels a job whose line waits for the lock site.
func cancelWaiter(t *testing.T, line string) shellJob {
	dir := t.TempDir()
	paste(t, dir, dir, "dlock acquire --ttl 1h --token-file token site")
	j := startShellJob(t, dir, line)
	j.await("waiting")
	j.cancel()
	return j
}

func TestWaiterGivesUpWithItsGitLabJob(t *testing.T) {
	t.Parallel()
	together(t, map[string]string{
		"run":                  `dlock run site echo deployed`,
		"run --pool":           `dlock run --pool site sites echo deployed`,
		"acquire":              `dlock acquire site && echo deployed`,
		"acquire --pool":       `dlock acquire --pool site sites && echo deployed`,
		"acquire --pid":        `sh -c 'dlock acquire --pid $$ site && echo deployed'`,
		"acquire --pid --pool": `sh -c 'dlock acquire --pid $$ --pool site sites && echo deployed'`,
	}, func(t *testing.T, line string) {
		j := cancelWaiter(t, line)
		if log := j.await("exit code"); !strings.Contains(log, "GitLab job was canceled or has ended\nexit code 129") {
			t.Errorf("want the cause, and the exit code of SIGHUP:\n%s", log)
		}
		paste(t, j.dir, j.dir, "dlock release --token-file token site; dlock run --wait 1m --also sites site true")
	})
}

func TestWaiterThatOutlivesItsGitLabJob(t *testing.T) {
	t.Parallel()
	lines := map[string]string{
		"other CI system": `GITLAB_CI= dlock run site echo deployed`,
		"nohup":           `nohup dlock run site echo deployed`,
		"nohup --pid":     `nohup sh -c 'dlock acquire --pid $$ site && echo deployed'`,
	}
	if runtime.GOOS == "linux" {
		lines["setsid"] = `setsid -w dlock run site echo deployed`
	}
	together(t, lines, func(t *testing.T, line string) {
		j := cancelWaiter(t, line)
		paste(t, j.dir, j.dir, "dlock release --token-file token site")
		if log := j.await("exit code"); !strings.Contains(log, "deployed\n") || !strings.Contains(log, "exit code 0") {
			t.Errorf("the command did not run:\n%s", log)
		}
		paste(t, j.dir, j.dir, "dlock run --wait 1m site true") // the keeper has ended
	})
}

// The deployment also takes a further lock after the cancellation.
func TestDeploymentOutlivesItsGitLabJob(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j := startShellJob(t, dir, `dlock run site -c 'echo began; until [ -e next ]; do sleep 0.05; done; dlock run db echo migrated'`)
	j.await("began")
	j.cancel()
	paste(t, dir, dir, "touch next")
	if log := j.await("exit code"); log != "began\nmigrated\nexit code 0\n" {
		t.Errorf("the deployment did not finish:\n%s", log)
	}
}
