//go:build full

package torture_test

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testscripts/torture"
)

// Words in the output of a job.
const (
	waiting = "waiting" // from dlock
	started = "STARTED"
	overlap = "OVERLAP" // a process of another command under the same lock was still alive

	sayStarted = "echo " + started
)

// witness begins each command. All processes of a command share a kernel lock, so the next command notices if one of them
// is left. It also prints the state of the processes that the file names. A pending SIGKILL shows as "ShdPnd: …100".
const witness = `exec 9>>$DLOCK_NAME
while read pid; do
	while read line; do case $line in State* | ShdPnd*) echo $pid $line; esac; done </proc/$pid/status
done <$DLOCK_NAME 2>/dev/null
flock -n 9 || echo ` + overlap + "\n"

const exitLost = 76

// jobs starts dlock for TestFaultTable, TestLongRun and TestSurvival.
type jobs struct {
	t   *testing.T
	dir string
	ttl time.Duration

	debugLog string // the variable that turns it on
}

func newJobs(t *testing.T, ttl time.Duration) jobs {
	return jobs{t, t.TempDir(), ttl, torture.DebugLogVariable(t)}
}

// job is one dlock run.
type job struct {
	*exec.Cmd
	t     *testing.T
	log   string // the file with its output
	ended chan struct{}
}

// start is launch with a short lease.
func (js jobs) start(url string, lock int, command string, flags ...string) *job {
	js.t.Helper()
	return js.launch(url, lock, command, append([]string{"--ttl", js.ttl.String(), "--grace", "200ms"}, flags...)...)
}

// launch runs a shell command under the lock with this number.
func (js jobs) launch(url string, lock int, command string, flags ...string) *job {
	js.t.Helper()
	log, err := os.CreateTemp(js.dir, "log")
	if err != nil {
		js.t.Fatal(err)
	}
	defer log.Close()
	if !slices.Contains(flags, "--no-wait") {
		flags = slices.Concat(flags, []string{"-w", "10m"})
	}
	args := slices.Concat([]string{"run", "-v", "-b", url}, flags, []string{fmt.Sprint("job", lock), "-c", witness + command})
	j := &job{Cmd: exec.Command(torture.Program("dlock"), args...), t: js.t, log: log.Name(), ended: make(chan struct{})}
	j.Dir, j.Stdout, j.Stderr = js.dir, log, log
	j.Env = append(os.Environ(), js.debugLog)
	if err := j.Start(); err != nil {
		js.t.Fatal(err)
	}
	go func() {
		_ = j.Wait()
		close(j.ended)
	}()
	js.t.Cleanup(j.kill)
	return j
}

// kill kills dlock, and leaves the command to the guard.
func (j *job) kill() {
	_ = j.Process.Kill()
	<-j.ended
}

// await waits until the job has printed a word, or has ended.
func (j *job) await(word string) {
	j.t.Helper()
	backendtest.Eventually(j.t, "the job prints "+word, func() bool { return j.said(word) || j.hasEnded() })
}

func (j *job) hasEnded() bool {
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

func (j *job) said(word string) bool { return strings.Contains(j.output(), word) }

func (j *job) output() string {
	text, err := os.ReadFile(j.log)
	if err != nil {
		j.t.Error(err)
	}
	return string(text)
}

// String returns the state and the output of the job.
func (j *job) String() string {
	if !j.hasEnded() {
		return "running\n" + j.output()
	}
	return j.ProcessState.String() + "\n" + j.output()
}
