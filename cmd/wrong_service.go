package cmd

import (
	"os"
	"slices"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/mistakes"
)

// warnedVariable lists the guessed variables that an outer dlock run has warned of, so that nested ones don't repeat it.
const warnedVariable = "DLOCK_WARNED"

// warnOfWrongService warns if these locks are the default ones although the user meant a server, and reports whether it did.
func (a *app) warnOfWrongService(limits backend.Limits, names ...string) bool {
	if !limits.Implicit {
		return false
	}
	url := ""
	if i := slices.IndexFunc(names, mistakes.IsServerURL); i >= 0 {
		url = names[i]
	}
	warned := strings.Fields(os.Getenv(warnedVariable))
	guessed := slices.DeleteFunc(guessedVariables(os.Environ()), func(name string) bool { return slices.Contains(warned, name) })
	warning, hint := mistakes.WrongService(url, guessed, limits.Address)
	if warning == "" {
		return false
	}
	if url != "" {
		url = mistakes.SchemeOnly(strings.TrimSpace(url))
	}
	a.ui.Warn(url, "%s", warning)
	a.ui.FollowUp(hint)
	return true
}

// withWarned adds warnedVariable to the environment of a command, if there was something to warn of.
func withWarned(environ []string, limits backend.Limits) []string {
	guessed := guessedVariables(environ)
	if !limits.Implicit || len(guessed) == 0 {
		return environ
	}
	environ = slices.DeleteFunc(environ, func(entry string) bool { return strings.HasPrefix(entry, warnedVariable+"=") })
	return append(environ, warnedVariable+"="+strings.Join(guessed, " "))
}
