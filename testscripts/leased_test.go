//go:build linux

package testscripts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// leased is a dlock that runs a command under a lease, with what it says in a file.
type leased struct {
	*exec.Cmd
	t     *testing.T
	mark  string // in the environment of the command's processes
	ended chan struct{}
}

// startLeased starts dlock with these arguments after the backend's.
func startLeased(t *testing.T, url string, args ...string) *leased {
	t.Helper()
	l := &leased{Cmd: dlock(t.TempDir(), url, args...), t: t, ended: make(chan struct{})}
	l.mark = "LEASE_TEST=" + l.Dir
	l.Env = append(os.Environ(), l.mark)
	var files []*os.File
	for _, name := range []string{"stdout", "stderr"} {
		f, err := os.Create(filepath.Join(l.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		files = append(files, f)
	}
	l.Stdout, l.Stderr = files[0], files[1]
	// The kernel continues stopped processes when the shell that started their group ends.
	l.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := l.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = l.Wait() // ProcessState tells
		close(l.ended)
	}()
	t.Cleanup(func() {
		l.signal(syscall.SIGCONT)
		l.signal(syscall.SIGKILL)
		<-l.ended
	})
	return l
}

func (l *leased) signal(s syscall.Signal) { _ = l.Process.Signal(s) } // fails only for a dead one

func (l *leased) said() string {
	text, _ := os.ReadFile(filepath.Join(l.Dir, "stderr"))
	return string(text)
}

func (l *leased) exists(name string) bool {
	_, err := os.Stat(filepath.Join(l.Dir, name))
	return err == nil
}

func (l *leased) write(name string) {
	l.t.Helper()
	if err := os.WriteFile(filepath.Join(l.Dir, name), nil, 0o600); err != nil {
		l.t.Fatal(err)
	}
}

func (l *leased) await(what string, done func() bool) {
	l.t.Helper()
	if !backendtest.Poll(patience, done) {
		l.t.Fatalf("timed out: %s; stderr:\n%s", what, l.said())
	}
}

func (l *leased) awaitStart() {
	l.t.Helper()
	l.await("the command's start", func() bool { return l.exists("started") })
}

// alive lists the command's processes: those with the mark that are not of dlock.
func (l *leased) alive() (list []int) {
	all, _ := proc.List()
	for _, p := range all {
		if p.Zombie {
			continue
		}
		env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID))
		exe, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", p.PID))
		if strings.Contains(string(env), l.mark+"\x00") && filepath.Base(exe) != "dlock" {
			list = append(list, p.PID)
		}
	}
	return list
}

// code waits for the end and returns the exit code, as a shell tells it.
func (l *leased) code() int {
	l.t.Helper()
	select {
	case <-l.ended:
	case <-time.After(patience):
		l.t.Fatalf("dlock does not end; stderr:\n%s", l.said())
	}
	if status := l.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal())
	}
	return l.ProcessState.ExitCode()
}

func (l *leased) wantCode(want int) {
	l.t.Helper()
	if got := l.code(); got != want {
		l.t.Errorf("exit code %d, want %d; stderr:\n%s", got, want, l.said())
	}
}

// tree is a command that is more than one process, and ignores SIGTERM.
const tree = `trap '' TERM; touch started; sleep 300 | cat & sleep 300; sleep 300`

// until is a command that waits for a file, and ends with a code.
func until(code int) string {
	return fmt.Sprintf("touch started; until [ -e go ]; do sleep 0.1; done; exit %d", code)
}

// endedBy wants the end that a signal makes, with nothing run and nothing said.
func (l *leased) endedBy(sig syscall.Signal) {
	l.t.Helper()
	begun := time.Now()
	l.wantCode(128 + int(sig))
	l.t.Logf("after %v", time.Since(begun).Round(time.Millisecond))
	if said := l.said(); said != "" || l.exists("started") {
		l.t.Errorf("the command ran: %v; stderr:\n%s", l.exists("started"), said)
	}
}
