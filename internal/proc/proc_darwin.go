package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Only a Mac can run this file, so keep logic out of it. Linux runs the rest of macOS's code with the build tag portable.

// Values of <sys/proc.h>.
const (
	stoppedState = 4      // SSTOP
	zombieState  = 5      // SZOMB
	executedFlag = 0x4000 // P_EXEC
)

// Listable reports whether List works. A sandbox may forbid it.
func Listable() bool { return listable() }

var listable = sync.OnceValue(func() bool {
	_, err := List()
	return err == nil
})

// Namespace is empty, because this system has only one.
func Namespace() string { return "" }

// Now returns the Start of a process that starts at this moment.
func Now() uint64 { return uint64(time.Now().UnixNano()) / uint64(tick) }

// List returns all processes in no order.
func List() ([]Process, error) {
	table, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	var list []Process
	for i := range table {
		if table[i].Proc.P_pid != 0 { // the kernel, whose number means our own group to kill(2)
			list = append(list, processOf(&table[i]))
		}
	}
	return list, err
}

// Get returns one process.
func Get(pid int) (Process, error) {
	info, err := infoOf(pid)
	if err != nil {
		return Process{}, fmt.Errorf("process %d: %w", pid, err)
	}
	return processOf(&info), nil
}

func infoOf(pid int) (unix.KinfoProc, error) {
	table, err := unix.SysctlKinfoProcSlice("kern.proc.pid", pid)
	switch {
	case err != nil:
		return unix.KinfoProc{}, fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	case len(table) == 0 || pid == 0:
		return unix.KinfoProc{}, fs.ErrNotExist
	}
	return table[0], nil
}

func processOf(info *unix.KinfoProc) Process {
	pid := int(info.Proc.P_pid)
	session, _ := unix.Getsid(pid)
	return Process{
		PID: pid, PPID: int(info.Eproc.Ppid), PGID: int(info.Eproc.Pgid), Session: session,
		Zombie: info.Proc.P_stat == zombieState, Stopped: info.Proc.P_stat == stoppedState,
		Start: uint64(info.Proc.P_starttime.Nano()) / uint64(tick),
	}
}

// Forked reports whether p still runs the program of the process that created it, as a subshell does.
func (p Process) Forked() bool {
	info, err := infoOf(p.PID)
	return err == nil && info.Proc.P_flag&executedFlag == 0
}

// Ignores reports whether p ignores a signal.
func (p Process) Ignores(sig syscall.Signal) bool {
	info, _ := infoOf(p.PID)
	return info.Proc.P_sigignore&(1<<(sig-1)) != 0
}

// Dying is unknown on this system.
func (Process) Dying() bool { return false }

// ShortName returns the beginning of the name of a process's program.
func ShortName(pid int) string {
	info, _ := infoOf(pid)
	return unix.ByteSliceToString(info.Proc.P_comm[:])
}

// ExecutableName returns the beginning of the name of the file that a process runs. The kernel keeps it, whereas the process
// can overwrite the path that Executable returns.
func ExecutableName(pid int) string { return ShortName(pid) }

func readProcArgs(pid int) ([]byte, error) { return unix.SysctlRaw("kern.procargs2", pid) }
