package cmd

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/job/crash"
	"github.com/dlock/dlock/internal/locks"
	"github.com/dlock/dlock/runner"
)

// origin says where the URL of the open lock service came from.
type origin struct {
	url  string
	file string // that contains the URL, or ""
}

// freeableAfterCrash reports whether the run owns its locks, and needs them no longer when the guard has killed its job.
func (o *runOptions) freeableAfterCrash() bool {
	return o.token.value == "" && !o.reentrant && o.minHold == 0 && o.onLost != "warn" && o.background != "ignore"
}

// prepareCrash makes the guard free the locks if this process is killed. Otherwise they end with their leases.
func (a *app) prepareCrash(guard *runner.Guard, service *locks.Service, taken []locks.Lock) {
	if !taken[0].Lease().Ends() {
		return // the kernel frees the locks
	}
	run := crash.Run{
		Outage: service.Limits().Outage, URL: a.origin.url, URLFile: a.origin.file,
		Namespace: a.settings.namespace, NamespaceSet: a.settings.namespaceSet,
		Env: os.Environ(), JSON: a.ui.json, Quiet: a.ui.quiet, Verbose: a.ui.verbose,
	}
	if a.settings.piped != nil { // it cannot be read again
		run.URLFile = ""
	}
	run.Dir, _ = os.Getwd() // it may have been removed
	for _, l := range taken {
		run.Locks = append(run.Locks, locks.Taken{Name: l.Name, Token: l.Grant().Token})
	}
	if err := guard.SetCleanup(run.Encode()); err != nil {
		a.ui.detail(taken[0].Name, "if dlock is killed, the lock stays busy until its lease ends: %v", err)
	}
}

// The guard starts this program without arguments. A program that calls Main only for some arguments must still free
// the locks, and do nothing else.
func init() {
	if runner.IsCleanup() {
		os.Exit(newApp(os.Stdin, io.Discard, os.Stderr).freeAfterCrash())
	}
}

// sharedStderrLimit bounds how long an outage delays a caller that reads the output of the killed dlock to its end.
const sharedStderrLimit = 2 * time.Second

// freeAfterCrash is the work of the dlock that the guard starts. A failure only delays the next holder, so only people
// are told.
func (a *app) freeAfterCrash() (code int) {
	defer a.ui.flush()
	defer backend.StopLogins()
	silenceLibraries()
	backend.SeparateLogins()
	run, err := crash.Decode(a.stdin)
	if err != nil {
		return a.exitCode(usageError("%v", err))
	}
	run.Enter()
	a.ui.json, a.ui.quiet, a.ui.verbose = run.JSON, run.Quiet, run.Verbose
	if !a.ui.forPeople() {
		time.AfterFunc(sharedStderrLimit, func() { _ = unix.Dup2(unix.Stdout, unix.Stderr) }) // nobody reads our stdout
	}
	for i, err := range freeLocks(run) {
		if err != nil {
			a.ui.advise(run.Locks[i].Name, "could not be freed after the crash of dlock, and stays busy until its lease ends: %v", err)
			code = exitUnavailable
		}
	}
	if code == 0 {
		a.ui.detail(run.Locks[0].Name, "freed after the crash of dlock")
	}
	return code
}

// freeLocks returns an error, or nil, for each lock of a run. If the service refuses the credentials, it takes new ones
// from the backend file.
func freeLocks(run crash.Run) []error {
	a := newApp(nil, io.Discard, io.Discard) // the run has printed all warnings about its settings
	a.settings.namespace, a.settings.namespaceSet = run.Namespace, run.NamespaceSet
	b, err := a.openURL(run.URL, "the URL of the lock service")
	if err != nil {
		return slices.Repeat([]error{err}, len(run.Locks))
	}
	errs := freeThrough(b, run)
	if run.URLFile == "" || !errors.Is(errors.Join(errs...), backend.ErrDenied) {
		return errs
	}
	if again, err := a.openFileURL(run.URLFile); err == nil && again.Limits().Address == b.Limits().Address {
		return freeThrough(again, run)
	}
	return errs
}

func freeThrough(b backend.Backend, run crash.Run) []error {
	service := locks.Open(b)
	defer service.Close()
	return service.FreeCrashed(context.Background(), run.Locks, run.Outage)
}
