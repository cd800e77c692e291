package cmd

import (
	"cmp"
	"errors"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/runner"
)

// stopFlags say how run and acquire --pid ask a job to end.
type stopFlags struct {
	mode   killMode
	signal stopSignal
}

// addFlags adds the flags. prefix begins their help, and job names what they stop.
func (f *stopFlags) addFlags(c *cobra.Command, prefix, job string) {
	c.Flags().Var(&f.mode, "kill-mode", prefix+"which processes get signals. `MODE` is all for the whole job, or mixed for "+job+
		" first and the others after it has ended ($DLOCK_KILL_MODE)")
	c.Flags().Var(&f.signal, "stop-signal", prefix+"to stop "+job+", send `SIG` instead of SIGTERM ($DLOCK_STOP_SIGNAL)")
	completeValues(c, "kill-mode", killModes[:]...)
	completeValues(c, "stop-signal", "TERM", "INT", "QUIT", "HUP", "USR1", "USR2", "WINCH")
}

// killMode is the value of --kill-mode.
type killMode runner.KillMode

var killModes = [...]string{runner.All: "all", runner.Mixed: "mixed"}

func (m *killMode) Type() string   { return "mode" }
func (m *killMode) String() string { return killModes[*m] }

func (m *killMode) Set(s string) error {
	i := slices.Index(killModes[:], s)
	if i < 0 {
		return errors.New("use all or mixed")
	}
	*m = killMode(i)
	return nil
}

// stopSignal is the value of --stop-signal. 0 stands for SIGTERM.
type stopSignal syscall.Signal

func (s *stopSignal) Type() string   { return "signal" }
func (s *stopSignal) String() string { return signalName(cmp.Or(syscall.Signal(*s), unix.SIGTERM)) }

// Set accepts the spellings of kill(1): INT, int, SIGINT and 2.
func (s *stopSignal) Set(text string) error {
	const lastRealTime = 64 // these signals of Linux have no names
	sig := unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(text), "SIG"))
	if n, err := strconv.ParseUint(text, 10, 8); err == nil {
		sig = syscall.Signal(n)
	}
	switch {
	case sig == 0, unix.SignalName(sig) == "" && (runtime.GOOS != "linux" || sig > lastRealTime):
		return errors.New("use the name or number of a signal, such as INT, SIGQUIT or 15")
	case slices.Contains([]syscall.Signal{unix.SIGSTOP, unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU, unix.SIGCONT}, sig):
		return errors.New("this signal only suspends or resumes a process; use one such as TERM, INT or QUIT")
	}
	*s = stopSignal(sig)
	return nil
}

// signalName returns a name such as "SIGTERM".
func signalName(sig syscall.Signal) string {
	return cmp.Or(unix.SignalName(sig), "signal "+strconv.Itoa(int(sig)))
}

// backgrounds are the values of --background.
var backgrounds = map[string]runner.Background{"wait": runner.Wait, "wait-daemons": runner.WaitDaemons, "kill": runner.Kill, "ignore": runner.Ignore}

func checkBackground(value string) error {
	if _, known := backgrounds[value]; !known {
		return usageError("invalid --background %q: use wait, wait-daemons, kill or ignore", value)
	}
	return nil
}

// checkBackgroundWorks refuses an action that this host cannot carry out.
func checkBackgroundWorks(value string) error {
	if backgrounds[value] == runner.WaitDaemons && !(proc.Subreapers && proc.Listable()) {
		return &exitError{
			code: exitUsage, msg: "--background wait-daemons needs Linux with /proc to see daemons",
			hint: "keep the server in the foreground, and leave out --background",
		}
	}
	return nil
}
