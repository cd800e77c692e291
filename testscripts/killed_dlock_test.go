//go:build linux && testall

package testscripts

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// TestCrashReleaseOutlastsAnOutage also looks at the process that waits for the service meanwhile.
func TestCrashReleaseOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "--user", "job", "on", ">hunter2", "~*", "&*", "+@all")
	r := relay.New(t, s.Addr())
	l := startLeased(t, "redis://job:hunter2@"+r.Addr(), "run", "-v", "--ttl", "1h", "j", "-c", tree)
	l.awaitStart()
	r.Refuse()
	l.signal(syscall.SIGKILL)
	releaser := none
	l.await("the releasing process", func() bool {
		releaser = find(func(p proc.Process, line string) bool {
			stderr, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/2", p.PID))
			return line == "lock-release" && strings.HasPrefix(stderr, l.Dir)
		})
		return releaser != none
	})
	if env := read(t, fmt.Sprintf("/proc/%d/environ", releaser)); env != "" || len(l.alive()) > 0 {
		t.Errorf("its environment is %q, and of the job live %v", env, l.alive())
	}
	r.Pass()
	wantExit(t, dlock(l.Dir, s.URL(), "run", "-w", "1m", "j", "--", "true"), 0)
}

// TestFailedCrashReleaseDelaysNoCaller reads the output of a killed dlock to its end while the service is down.
func TestFailedCrashReleaseDelaysNoCaller(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	r := relay.New(t, s.Addr())
	const job = ": >started; exec sleep 300" // touch would be a second process, for which the guard prints a message
	l := &leased{Cmd: dlock(t.TempDir(), "redis://"+r.Addr(), "run", "--outage", "10m", "j", "-c", job), t: t}
	stderr, err := l.StderrPipe()
	if err == nil {
		err = l.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = l.Process.Kill(), l.Wait() }()
	l.awaitStart()
	r.Refuse()
	l.signal(syscall.SIGKILL)
	defer time.AfterFunc(patience, func() { stderr.Close() }).Stop()
	if said, err := io.ReadAll(stderr); err != nil || len(said) > 0 {
		t.Errorf("stderr: %q, %v", said, err)
	}
	r.Pass()
	wantExit(t, dlock(l.Dir, s.URL(), "run", "-w", "1m", "j", "--", "true"), 0)
}

// TestCrashReleaseReadsANewPassword changes the password while the job runs, and then kills dlock.
func TestCrashReleaseReadsANewPassword(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "--user", "job", "on", ">old", "~*", "&*", "+@all")
	file := filepath.Join(t.TempDir(), "backend")
	setPassword := func(password string) {
		if err := os.WriteFile(file, []byte("redis://job:"+password+"@"+s.Addr()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setPassword("old")
	host, port, _ := strings.Cut(s.Addr(), ":")
	job := "redis-cli -h " + host + " -p " + port + " acl setuser job resetpass '>new'; touch started; exec sleep 300"
	l := &leased{Cmd: dlock(t.TempDir(), ""), t: t}
	l.Args = []string{"dlock", "run", "--backend-file", file, "--ttl", "1h", "j", "-c", job}
	if err := l.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = l.Process.Kill(), l.Wait() }()
	l.awaitStart()
	setPassword("new")
	l.signal(syscall.SIGKILL)
	wantExit(t, dlock(l.Dir, s.URL(), "run", "-w", "1m", "j", "--", "true"), 0)
}
