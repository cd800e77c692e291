package cmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/internal/secret"
	"github.com/dlock/dlock/internal/text"
)

const shellCommandHint = "write -c after the lock name: dlock run NAME -c 'SHELL COMMAND'"

// warnUnprotected warns of command lines that work, but probably lock something else than the user thinks.
func (a *app) warnUnprotected(b backend.Backend, reqs []backend.Request) {
	limits := b.Limits()
	if place := a.disposablePlace(); place != "" && limits.Implicit {
		a.ui.warn(reqs[0].Name, "no lock service is set, so this lock is a local file that other %s do not see. "+
			"Set DLOCK_BACKEND to a shared service, or to %s if local files are enough", place, text.ShellQuote(limits.Address))
	}
	for _, req := range reqs {
		a.hintElsewhere(b, req.Name)
		a.hintPath(limits, req)
	}
}

// disposablePlace returns a word for places like this one, if each of them usually has its own file system.
func (a *app) disposablePlace() string {
	switch {
	case a.ui.ci:
		return "CI runners"
	case os.Getenv("KUBERNETES_SERVICE_HOST") != "":
		return "pods"
	}
	return ""
}

// hintElsewhere warns of another user's lock with the same name, which does not exclude this one.
func (a *app) hintElsewhere(b backend.Backend, name string) {
	type elsewhere interface{ Elsewhere(name string) string }
	if e, ok := b.(elsewhere); ok && a.ui.forPeople() {
		if path := e.Elsewhere(name); path != "" {
			a.ui.hint("root and other users have separate locks by default, and %s is another lock. To share locks, use the same --backend file:///DIR", path)
		}
	}
}

// hintPath explains that a name which looks like a path does not lock that file. If such a lock file exists, flock(1)
// probably uses it, and the job may be unprotected. That warning also appears without a terminal.
func (a *app) hintPath(limits backend.Limits, req backend.Request) {
	path := meantPath(limits, req.Name)
	if path == "" {
		return
	}
	info, err := os.Stat(path)
	inUse := err == nil && limits.Kind == "file" && info.Mode().IsRegular() && (info.Size() == 0 || hasLockSuffix(path))
	if !inUse && !a.ui.forPeople() {
		return
	}
	shared := ""
	if req.Mode.Kind == backend.Shared {
		shared = "--shared "
	}
	a.ui.warn(req.Name, "this is a lock name and not a file, so it does not exclude flock(1) or dlock flock")
	a.ui.followUp(fmt.Sprintf("to lock that file of this host: dlock run %s--path %s -- COMMAND", shared, text.ShellQuote(path)))
}

// meantPath returns the file that a user of flock(1) would mean by this name, or "".
func meantPath(limits backend.Limits, name string) string {
	if first, _, found := strings.Cut(name, "/"); found && (first == "" || first == "." || first == "..") {
		return name
	}
	if limits.Kind != "file" || !hasLockSuffix(name) {
		return ""
	}
	opts, err := file.ParseURL(limits.Address)
	if _, missing := os.Stat(name); missing == nil || limits.Implicit || err != nil {
		return name
	}
	return filepath.Join(opts.Dir, name)
}

func hasLockSuffix(name string) bool {
	return slices.Contains([]string{".lock", ".lck", ".lockfile", ".pid"}, filepath.Ext(name))
}

// isMisplacedURL reports whether a lock is unknown, and its name is the URL of a lock service with a secret. The user has
// probably forgotten --backend.
func isMisplacedURL(s backend.Status) bool {
	return status.IsUnknown(s) && secret.InURL(s.Name) && services.Find(s.Name) != nil
}

// schemeOnly leaves out the rest of a URL, which may contain a password.
func schemeOnly(url string) string { return backend.SchemeOf(url) + "://…" }

func (a *app) warnMisplacedURL(url, subcommand string) {
	a.ui.warn(url, "this URL was taken as a lock name")
	a.ui.followUp("name the lock service with a flag: dlock " + subcommand + " --backend URL NAME")
}

// warnMissingName warns of "dlock run -- nice ./job", which runs ./job under the lock "nice".
func (a *app) warnMissingName(o *runOptions) {
	if !o.afterDash || o.named {
		return
	}
	if isProgram(o.name) {
		a.ui.warn(o.name, "%q is a program, but was taken as the lock name, and the command is %q", o.name, o.command[0])
		a.ui.followUp("write the lock name before the --: dlock run NAME -- COMMAND")
	}
}
