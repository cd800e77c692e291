package cmd

import (
	"cmp"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/cmd/internal/ui"
	"github.com/dlock/dlock/engine/target"
)

func TestVariablesOfSettings(t *testing.T) {
	for variable, want := range map[string]func(*ui.Printer, target.Target) bool{ // nil for an error
		"DLOCK_QUIET=1":         func(u *ui.Printer, _ target.Target) bool { return u.Quiet },
		"DLOCK_QUIET=no":        func(u *ui.Printer, _ target.Target) bool { return !u.Quiet },
		"DLOCK_QUIET=":          func(u *ui.Printer, _ target.Target) bool { return !u.Quiet },
		"DLOCK_QUIET=perhaps":   nil,
		"DLOCK_LOG_FORMAT=json": func(u *ui.Printer, _ target.Target) bool { return u.JSON },
		"DLOCK_LOG_FORMAT=xml":  nil,
		"DLOCK_NAMESPACE=team":  func(_ *ui.Printer, t target.Target) bool { return t.Namespace == "team" && t.NamespaceSet },
		"DLOCK_NAMESPACE=":      func(_ *ui.Printer, t target.Target) bool { return t.Namespace == "" && t.NamespaceSet && t.Doubtful },
		"DLOCK_NAMESPACE=\x01":  nil,
	} {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
		t.Setenv("DLOCK_BACKEND", "file:///locks")
		a := quietApp()
		refused := a.loadSettings(newRootCmd(a).PersistentFlags())
		found, err := a.settings.target()
		if err = cmp.Or(refused, err); (want == nil) != (err != nil) || (want != nil && !want(a.ui, found)) {
			t.Errorf("%q: %+v, %v", variable, found, err)
		}
		os.Unsetenv(name)
	}
}

// A check under cron has no --outage, but gets the variables of its crontab.
func TestOnlyTheCheckOfInspectReadsTheOutage(t *testing.T) {
	t.Setenv("DLOCK_OUTAGE", "2m")
	for flag, want := range map[string]time.Duration{"--check": 2 * time.Minute, "--json": 0} {
		flags := newInspectCmd(quietApp(), nil).Flags()
		if err := flags.Parse([]string{flag}); err != nil {
			t.Fatal(err)
		}
		if got, err := (settings{flags: flags}).outage(0); got != want || err != nil {
			t.Errorf("%s: %v, %v; want %v", flag, got, err, want)
		}
	}
}
