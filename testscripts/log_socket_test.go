package testscripts

import (
	"io"
	"os"
	"regexp"
	"syscall"
	"testing"
)

// TestLogOnASocket gives dlock the kind of output that it has under systemd, which Linux can't open as /dev/stdout.
func TestLogOnASocket(t *testing.T) {
	t.Parallel()
	syscall.ForkLock.RLock() // no other test's child may keep the socket open
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	syscall.CloseOnExec(ends[0])
	syscall.CloseOnExec(ends[1])
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	journal, output := os.NewFile(uintptr(ends[0]), "journal"), os.NewFile(uintptr(ends[1]), "output")
	defer journal.Close()
	dir := t.TempDir()
	run := shell(dir, dir, "dlock run --cron @yearly --log /dev/stdout j -- echo work && dlock inspect --check")
	run.Stdout, run.Stderr = output, output
	err = run.Run()
	output.Close()
	logged, _ := io.ReadAll(journal)
	if err != nil || !regexp.MustCompile(`\A=== dlock \S+ j: started\nwork\n=== dlock \S+ j: exit code 0 .*\n\z`).Match(logged) {
		t.Errorf("%v\n%s", err, logged)
	}
}
