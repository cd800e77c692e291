//go:build linux && !portable

package runner

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// Before Linux 6.9, a signal reaches a group only by its ID. A stranger may get that while a daemon keeps the lock for days.
func TestEmptyGroupIsForgotten(t *testing.T) {
	command, daemon := exec.Command("true"), exec.Command("sleep", "300")
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = daemon.Process.Kill()
		_ = daemon.Wait()
	}()
	if err := command.Run(); err != nil {
		t.Fatal(err)
	}
	pid := command.Process.Pid
	guard := &Guard{orders: orders{parent: os.Getpid(), group: true, pid: pid}}
	w := guardProcess{orders: guard.orders, group: group{pid, -1}}
	l := &loop{Command: &Command{guard: guard, pid: pid, group: w.group}, stop: stopping{scope: everything}}
	c := &child{loop: l, exited: true}
	if c.over() {
		t.Fatal("the job ended before its daemon")
	}
	w.obey(guard.orders)
	if c.group.exists() || w.group.exists() {
		t.Errorf("dlock would signal the group %d, and the guard %d", c.group.id, w.group.id)
	}
}
