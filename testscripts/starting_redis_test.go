//go:build testall

package testscripts

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/redistest"
)

// TestStoppedWhileStarting stops a dlock at any moment of its start until its lease is over
// and the next holder's command runs. When it goes on, it starts nothing.
func TestStoppedWhileStarting(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	tries := repetitions(6, 60)
	var all sync.WaitGroup
	defer all.Wait()
	for range 5 {
		all.Go(func() {
			for range tries {
				stopWhileStarting(t, s.URL())
			}
		})
	}
}

func stopWhileStarting(t *testing.T, url string) {
	dir := t.TempDir()
	log := func() string {
		text, _ := os.ReadFile(filepath.Join(dir, "log"))
		return string(text)
	}
	name := strings.TrimPrefix(dir, "/")
	first := dlock(dir, url, "run", "--ttl", "1s", name, "--", "sh", "-c", "echo first >>log")
	first.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // else the end of our shell may continue it
	if err := first.Start(); err != nil {
		t.Error(err)
		return
	}
	awaitGuard(first.Process.Pid)
	_ = first.Process.Signal(syscall.SIGSTOP)
	next := dlock(dir, url, "run", name, "--", "sh", "-c", "echo next >>log; sleep 0.5; echo over >>log")
	if err := next.Start(); err != nil {
		t.Error(err)
	}
	for began := time.Now(); !strings.Contains(log(), "next") && time.Since(began) < patience; {
		time.Sleep(5 * time.Millisecond)
	}
	_ = first.Process.Signal(syscall.SIGCONT)
	_, _ = first.Wait(), next.Wait()
	if said := log(); strings.Contains(said, "next\nfirst\nover") {
		t.Errorf("two at once:\n%s", said)
	}
}
