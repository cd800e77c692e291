//go:build full && linux

package sweep

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// patience is longer than any service takes to free the lock of a killed dlock.
const patience = 2 * time.Minute

// process is a dlock on one of the hosts of a point. Each host runs one at a time.
type process struct {
	point *point
	host  string
	args  []string
	cmd   *exec.Cmd
}

type result struct {
	code           int
	stdout, stderr string
}

// start starts dlock in namespaces that give it its own host name. Its output goes to the files HOST.out and HOST.err.
func (p *point) start(host string, env []string, args ...string) *process {
	script := `exec >$WHO.out 2>$WHO.err; hostname $WHO; `
	namespaces := uintptr(syscall.CLONE_NEWUTS)
	if slices.Contains(args, "--notify") { // it also remembers alarms in the host's default lock directory
		namespaces |= syscall.CLONE_NEWNS
		script += `mkdir -p $WHO.lib; mount -n --bind $WHO.lib /var/lib; `
	}
	c := exec.Command("/bin/sh", append([]string{"-ec", script + `exec "$0" "$@"`, p.dlock}, args...)...)
	c.Dir = p.dir
	c.Env = append([]string{
		"WHO=" + host, "PATH=/usr/bin:/bin", "TZ=UTC", "AWS_EC2_METADATA_DISABLED=true",
		"DLOCK_BACKEND=" + p.url, "DLOCK_NAMESPACE=" + p.namespace, "DLOCK_DEBUG_LOG=" + host + ".debug",
	}, env...)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL, Unshareflags: namespaces}
	if os.Geteuid() != 0 {
		c.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		c.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		c.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	if err := c.Start(); err != nil {
		p.t.Fatalf("the sweep needs root or user namespaces: %v", err)
	}
	return &process{p, host, args, c}
}

func (c *process) wait() result {
	p := c.point
	limit := time.AfterFunc(patience, func() { _ = c.cmd.Process.Kill() })
	_ = c.cmd.Wait() // the status follows
	p.expect(limit.Stop(), "%s hangs on host %s", c.args[0], c.host)
	r := result{c.cmd.ProcessState.ExitCode(), strings.TrimSpace(p.read(c.host + ".out")), p.read(c.host + ".err")}
	if status := c.cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		r.code = 128 + int(status.Signal())
	}
	if !slices.Contains(c.args, "--json") || r.code != 0 {
		p.note("%s: %.20s exits with %d: %q", c.host, c.args, r.code, r.stdout+r.stderr)
	}
	p.guarantee(r.code != 70 && !strings.Contains(r.stderr, "goroutine "), "internal error")
	return r
}

// run runs a dlock that meets no fault.
func (p *point) run(host string, args ...string) result { return p.start(host, nil, args...).wait() }

// must is run with an expected exit code. It returns the output.
func (p *point) must(host string, code int, args ...string) string {
	r := p.run(host, args...)
	p.expect(r.code == code, "%s on host %s exits with %d instead of %d", args[0], host, r.code, code)
	return r.stdout
}

// rival starts a dlock on host b at the moment of the fault.
func (p *point) rival(args ...string) (wait func() result) {
	return inBackground(func() result {
		p.await("the fault", func() bool { return p.hit.Load() || p.victimEnded.Load() })
		return p.run("b", args...)
	})
}

func inBackground(run func() result) (wait func() result) {
	wait = sync.OnceValue(run)
	go wait()
	return wait
}
