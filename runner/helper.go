package runner

import (
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// A helper is this program, started once more with its name as the whole command line. It serves one run, and ends by
// itself, so no run signals it or takes it for a part of a job. No name contains "dlock", see guardName.
var helperNames = []string{guardName, witnessName, copierName}

const (
	witnessName = "lock-witness"
	copierName  = "lock-log"
)

// isHelper reports whether a process is a helper of any dlock run.
func isHelper(p proc.Process) bool {
	args, _ := dlockArgs(p)
	return namesHelper(args)
}

func namesHelper(args []string) bool { return len(args) == 1 && slices.Contains(helperNames, args[0]) }

// startHelper starts a helper whose standard input is connected to socket. The other files follow, and the last one is
// repeated up to standard error.
func startHelper(name string, sys *syscall.SysProcAttr, others ...int) (pid, socket int, err error) {
	path, err := ownExecutable()
	if err != nil {
		return 0, 0, err
	}
	ours, theirs, err := socketPair()
	if err != nil {
		return 0, 0, err
	}
	defer unix.Close(theirs)
	files := []uintptr{parentFD: uintptr(theirs)}
	for _, fd := range others {
		files = append(files, uintptr(fd))
	}
	for len(files) <= unix.Stderr {
		files = append(files, files[len(files)-1])
	}
	pid, err = syscall.ForkExec(path, []string{name}, &syscall.ProcAttr{Dir: "/", Env: guardEnv(os.Getpid()), Files: files, Sys: sys})
	if err != nil {
		unix.Close(ours)
		return 0, 0, err
	}
	return pid, ours, nil
}

// A helper needs nothing but this package. It begins its work here because the packages that it does not need take as long to
// initialise as a command takes to start. This package does not import path/filepath, which Go would initialise after most of them.
func init() {
	switch {
	case startedAs(guardName):
		guardMain()
	case startedAs(witnessName):
		witnessMain()
	case startedAs(copierName):
		copierMain()
	default:
		refuseIfRenamed()
		return
	}
	os.Exit(0)
}

// refuseIfRenamed ends a helper that has lost its name, as it does under an emulator that binfmt_misc starts without
// the flag P. Other dlock processes recognize a helper by that name, and would take this one for a nested run.
func refuseIfRenamed() {
	if len(os.Args) == 1 && os.Getenv(parentVariable) == strconv.Itoa(os.Getppid()) {
		_, _ = os.Stderr.WriteString("an emulator has replaced its name; use the dlock that is built for this machine's own processor\n")
		os.Exit(1)
	}
}

// startedAs reports whether this process is the helper with that name.
func startedAs(name string) bool {
	if len(os.Args) != 1 || os.Args[0] != name {
		return false
	}
	var st unix.Stat_t
	return unix.Fstat(parentFD, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFSOCK
}

// showName gives this process its name for ps, which would show "exe".
func showName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }

// readHelper returns what a helper has written, or nothing after the time-out. It also reports whether it can write more.
func readHelper(socket int, timeout time.Duration) (data []byte, alive bool) {
	if !readable(socket, timeout) {
		return nil, true
	}
	data = make([]byte, 4096)
	n, err := unix.Read(socket, data)
	return data[:max(n, 0)], n > 0 || err == unix.EINTR || err == unix.EAGAIN
}

// killChild kills and reaps a child that was not reaped yet, and returns how it has ended.
func killChild(pid int) (status unix.WaitStatus) {
	_ = unix.Kill(pid, unix.SIGKILL)
	_, _ = unix.Wait4(pid, &status, 0, nil)
	return status
}
