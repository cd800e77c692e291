package backend

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/workdir"
)

// LoginLimit is how long a program that prints credentials may run. The lock must be renewed meanwhile.
const LoginLimit = 10 * time.Second

var (
	untilExit, exit = context.WithCancel(context.Background())
	logins          sync.RWMutex // locked for reading while a login program runs
	apart           atomic.Bool  // see SeparateLogins
)

// SeparateLogins makes all later login programs run in sessions of their own. Call it before the command starts, whose
// processes they would seem to be. An earlier login program may ask questions on the terminal, and Ctrl-C ends it.
func SeparateLogins() { apart.Store(true) }

// StopLogins kills the login programs that still run, and waits for their end, at most for a second. Call it before this
// process exits, since nobody would enforce their time limit afterwards.
func StopLogins() {
	exit()
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if logins.TryLock() {
			logins.Unlock()
			return
		}
	}
}

// LoginOutput runs a program that prints credentials, and returns its standard output and standard error. At the time
// limit, it kills the program, and after SeparateLogins also its children. Look at err only if the output contains no
// credentials: while a command runs, package runner may collect the exit code of this program.
func LoginOutput(ctx context.Context, env []string, program string, args ...string) (out, said []byte, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, LoginLimit, fmt.Errorf("stopped after %v", LoginLimit))
	defer cancel()
	defer context.AfterFunc(untilExit, cancel)()
	logins.RLock()
	defer logins.RUnlock()
	if err := untilExit.Err(); err != nil {
		return nil, nil, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stdout, stderr := helperOutput{stop: stop}, helperOutput{stop: stop}
	c := exec.CommandContext(ctx, program, args...)
	c.Dir = workdir.ForProgram()
	c.Env, c.Stdout, c.Stderr, c.WaitDelay = env, &stdout, &stderr, time.Second // for children that survive
	if apart.Load() {
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	}
	err = c.Run()
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return stdout.text, stderr.text, err
}

// helperOutput collects the output of a credential helper, and stops a helper that prints too much.
type helperOutput struct {
	text []byte
	stop context.CancelCauseFunc
}

// Write implements io.Writer.
func (o *helperOutput) Write(p []byte) (int, error) {
	if len(o.text)+len(p) > limited.SmallFile {
		err := fmt.Errorf("its output is %w", limited.TooLarge(limited.SmallFile))
		o.stop(err)
		return 0, err
	}
	o.text = append(o.text, p...)
	return len(p), nil
}
