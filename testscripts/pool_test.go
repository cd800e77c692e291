package testscripts

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
)

// poolWork notes its member, and keeps it until its input ends.
const poolWork = `mkdir $member.used || echo "$member has two holders" >&2; echo $member >job$JOB; read _; rmdir $member.used`

// poolUsers are the ways to take a member.
var poolUsers = []string{
	`lease=$(dlock acquire --pid $$ --pool a,b,c rigs) || exit; member=${lease% *}; ` + poolWork + `; :`,
	`lease=$(dlock acquire --ttl 1h --pool a,b,c rigs) || exit; member=${lease% *}; ` + poolWork + `; dlock release $lease`,
	`exec dlock run --pool a,b,c rigs -c 'member=$DLOCK_SLOT; ` + poolWork + `'`,
}

// TestPoolOfScriptsAndRuns lets eight scripts and four runs share three members. The first script is killed. Each member
// that becomes free must go to the job that has waited longest.
func TestPoolOfScriptsAndRuns(t *testing.T) {
	t.Parallel()
	for _, b := range backends {
		if !isTestedInDepth(b.name) || (b.name == "pgbouncer" && !long) {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			p := &sharedPool{t: t, dir: dir, url: b.start(t)(dir, 1)}
			const jobs, members = 12, 3
			mostWaiters := jobs
			if b.name == "redlock" || (b.name == "file" && portable) { // these have no queue, so only the waiters with a slot have an order
				mostWaiters = 2
			}
			for i := range members {
				p.start()
				p.awaitMember(i)
			}
			for i := range jobs {
				next := i + members
				for len(p.jobs) < min(jobs, next+mostWaiters) {
					p.awaitWaiters(len(p.jobs) - next)
					p.start()
					p.awaitWaiters(len(p.jobs) - next)
				}
				if i == 0 {
					p.kill(i)
				} else {
					p.finish(i)
				}
				if next < jobs && p.awaitMember(next) != p.member(i) {
					t.Fatalf("job %d got %s, but job %d has freed %s", next, p.member(next), i, p.member(i))
				}
			}
			if out, err := dlock(dir, p.url, "run", "--wait=20s", "--also=a", "--also=b", "--also=c", "rigs", "true").CombinedOutput(); err != nil {
				t.Errorf("the pool is not free at the end: %v\n%s", err, out)
			}
		})
	}
}

type sharedPool struct {
	t        *testing.T
	dir, url string
	jobs     []poolJob
}

type poolJob struct {
	*exec.Cmd
	input    io.Closer
	messages *strings.Builder
}

func (p *sharedPool) start() {
	n := len(p.jobs)
	job := poolJob{Cmd: shell(p.dir, p.dir, poolUsers[n%len(poolUsers)]), messages: new(strings.Builder)}
	job.Env = append(job.Env, "DLOCK_BACKEND="+p.url, fmt.Sprint("JOB=", n))
	job.Stderr = job.messages
	job.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var err error
	if job.input, err = job.StdinPipe(); err == nil {
		err = job.Start()
	}
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() {
		if job.ProcessState == nil {
			_ = syscall.Kill(-job.Process.Pid, syscall.SIGTERM)
			_ = job.Wait()
		}
	})
	p.jobs = append(p.jobs, job)
}

// member returns the member that job i has got, or "".
func (p *sharedPool) member(i int) string {
	text, _ := os.ReadFile(filepath.Join(p.dir, fmt.Sprint("job", i)))
	return strings.TrimSpace(string(text))
}

func (p *sharedPool) awaitMember(i int) string {
	backendtest.Eventually(p.t, fmt.Sprint("a member for job ", i), func() bool {
		for later := i + 1; later < len(p.jobs); later++ {
			if p.member(later) != "" {
				p.t.Fatalf("job %d has passed job %d", later, i)
			}
		}
		return p.member(i) != ""
	})
	return p.member(i)
}

// awaitWaiters waits until dlock inspect shows n waiters, with a slot or without.
func (p *sharedPool) awaitWaiters(n int) {
	backendtest.Eventually(p.t, fmt.Sprint(n, " waiters"), func() bool {
		out, err := dlock(p.dir, p.url, "inspect", "rigs").Output()
		return err == nil && strings.Count(string(out), "none yet")+strings.Count(string(out), "\nwaiter ") == n
	})
}

func (p *sharedPool) kill(i int) {
	if err := errors.Join(os.Remove(filepath.Join(p.dir, p.member(i)+".used")), p.jobs[i].Process.Kill()); err != nil {
		p.t.Fatal(err)
	}
	_ = p.jobs[i].Wait()
}

func (p *sharedPool) finish(i int) {
	job := p.jobs[i]
	job.input.Close()
	if err := job.Wait(); err != nil || job.messages.Len() > 0 {
		p.t.Fatalf("job %d: %v\n%s", i, err, job.messages)
	}
}
