//go:build linux

package runner

import (
	"math"
	"os/exec"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/proc"
)

// A guard may wait for hours for a process that it can't kill. Meanwhile, a stranger can get the number of the command's group.
func TestGuardForgetsAGroupThatHasEnded(t *testing.T) {
	t.Parallel()
	stranger := exec.Command("sh", "-c", "read line; exec setsid sleep 301")
	proceed, err := stranger.StdinPipe()
	if err == nil {
		err = stranger.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Wait()
	defer stranger.Process.Kill()
	pid := stranger.Process.Pid

	const noProcessIsNewer = math.MaxUint64
	w := &guardProcess{orphan: true, tree: processTree{members: map[int]proc.Process{}, since: noProcessIsNewer}}
	w.orders.since = noProcessIsNewer
	w.orders.kill = boottime.Now().Add(time.Hour)
	w.group = openGroup(math.MaxInt32) // it has no pidfd, as before Linux 6.9
	w.group.id = pid
	w.killAll()

	proceed.Close()
	eventually(t, "the stranger's group", func() bool { p, _ := proc.Get(pid); return p.PGID == pid })
	w.killAll()
	if p, err := proc.Get(pid); err != nil || p.Zombie || p.Stopped || p.Dying() {
		t.Errorf("the guard has signalled the stranger: %+v, %v", p, err)
	}
}
