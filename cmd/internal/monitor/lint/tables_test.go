package lint

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/engine/target"
	"github.com/dlock/dlock/internal/calendar"
)

// plainLinter knows only "run [--retry-failed] NAME COMMAND…", as a job for 2:00. Package cmd tests the real parser.
func plainLinter(t *testing.T) Linter {
	period, err := calendar.Cron("0 2 * * *", time.UTC, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return Linter{
		ParseRun: func(args []string, _ Variables) (Run, bool) {
			retry := slices.Contains(args, "--retry-failed")
			args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "--retry-failed" })
			if len(args) < 3 || args[0] != "run" {
				return Run{}, false
			}
			return Run{Name: args[1], Place: "here", Command: args[2:], Periodic: true, Cron: "0 2 * * *", Period: period, RetryFailed: retry}, true
		},
		ParseOther: func([]string, Variables) Problem { return Problem{} },
	}
}

// expect checks that each finding contains its part of want, in which "|" separates them.
func expect(t *testing.T, r Report, want string) {
	t.Helper()
	var got []string
	for _, f := range r.Findings {
		got = append(got, f.Position()+": "+f.Message())
	}
	if !slices.EqualFunc(got, strings.FieldsFunc(want, func(r rune) bool { return r == '|' }), strings.Contains) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTablesOfEachFormat(t *testing.T) {
	const at2, job = "0 2 * * * ", "dlock run j job"
	for _, c := range []struct {
		format     Format
		text, want string
	}{
		{SystemFormat, at2 + "app " + job + "\n", ""},
		{SystemFormat, at2 + job + "\n", "error: the line has no user"},
		{SystemFormat, at2 + "/usr/bin/" + job + "\n", "error: the line has no user"},
		{SystemFormat, at2 + "dlock inspect --check && " + job + "\n", "error: the line has no user"},
		{SystemFormat, at2 + "dlock j -- job\n", "warning: the line has no user"},
		{SystemFormat, at2 + "cd /srv && " + job + "\n", "error: the line has no user"},
		{SystemFormat, at2 + "A=b " + job + "\n", "error: the line has no user"},
		{SystemFormat, at2 + "nice " + job + "\n", "warning: the line has no user"},
		{SystemFormat, "0 2 * * app " + job + "\n", "error: the line has no user|warning: the line has no valid day of the week"},
		{SystemFormat, at2 + "* app " + job + "\n", "warning: the line has more than five|error: the line has no user"},
		{SystemFormat, at2 + "dlock " + job + "\n" + at2 + "dlock /usr/bin/job\n" + at2 + "/usr/bin/other\n", ""},
		{UserFormat, at2 + "root " + job + "\n", "warning: the command starts with a user name"},
		{UserFormat, at2 + "app cd /srv && " + job + "\n", "warning: the command starts with a user name"},
		{UserFormat, at2 + "ann " + job + "\n", "warning: the line seems to call dlock"},

		{SystemFormat, at2 + "app " + job, "tab:1: error: the last line has no newline"},
		{SystemFormat, at2 + "app dlock inspect --check", "tab:1: error: the last line has no newline"},
		{SystemFormat, at2 + "app " + job + "\n" + at2 + "app other", "tab:2: warning: the last line has no newline"},
		{SystemFormat, at2 + "app " + job + "\n# the end", ""},
		{SystemFormat, at2 + "ann " + job, ""},
		{EitherFormat, at2 + job, "tab:1: warning: the last line has no newline"},
		{SystemFormat, at2 + "app " + job + " " + strings.Repeat("x", longestCommand-len(job)-1) + "\n", ""},
		{SystemFormat, at2 + "app " + job + " " + strings.Repeat("x", longestCommand-len(job)) + "\n", "warning: the command is longer"},
		{UserFormat, "MAILTO=\n" + at2 + job + "\n", ""},

		// Either line may be the one that retries.
		{UserFormat, at2 + "dlock run --retry-failed j a\n5 2 * * * dlock run j b\n", "tab:2: warning: j: tab:1 has the same"},
		{UserFormat, at2 + "dlock run j a\n5 2 * * * dlock run --retry-failed j b\n", "tab:2: warning: j: tab:1 has the same"},
		{UserFormat, at2 + "dlock run j a\n5 2 * * * dlock run j b\n", "tab:2: error: j: tab:1 has the same"},
	} {
		t.Run(c.text, func(t *testing.T) {
			expect(t, plainLinter(t).Check(Table{Name: "tab", Text: c.text, Format: c.format, Owner: "app"}), c.want)
		})
	}
}

func TestUnexpandedPathVariables(t *testing.T) {
	const warning = "tab:1: warning: most crons don't expand"
	for text, want := range map[string]string{
		"DLOCK_DEBUG_LOG=$HOME/log":                         warning,
		`DLOCK_DEBUG_LOG = "${HOME}/log"`:                   warning,
		"DLOCK_BACKEND_FILE=~/backend":                      warning,
		"DLOCK_BACKEND_FILE='~app/backend'":                 warning,
		"DLOCK_DEBUG_LOG=/var/log/$a~":                      "",
		`DLOCK_DEBUG_LOG=""`:                                "",
		"LOG=$HOME/log":                                     "",
		"0 2 * * * DLOCK_DEBUG_LOG=$HOME/log dlock run k x": "",
	} {
		t.Run(text, func(t *testing.T) {
			expect(t, plainLinter(t).Check(Table{Name: "tab", Text: text + "\n0 2 * * * dlock run j job\n"}), want)
		})
	}
}

func TestBusyBox(t *testing.T) {
	l := plainLinter(t)
	l.BusyBox = true
	for text, want := range map[string]string{
		"0 2 * * * dlock run j job $(date +%F)\n":                      "",
		"0 2 * * * dlock run j job 'a \\\n b'\n":                       "",
		"MAILTO=\n0 2 * * * dlock run j job":                           "",
		"0 2 * * * dlock run j \\\n job\n0 3 * * * dlock run k 'job\n": "tab:3: error: the line has a shell syntax error",
		"A=b\nDLOCK_BACKEND_FILE=/etc/url\n":                           "tab:2: warning: BusyBox's crond doesn't pass DLOCK_BACKEND_FILE",
		"# dlock-lint: ignore\nDLOCK_QUIET=1\n":                        "",
		"RUN=dlock run\n0 2 * * * $RUN j job\n":                        "tab:2: warning: the line seems to call dlock",
	} {
		t.Run(text, func(t *testing.T) { expect(t, l.Check(Table{Name: "tab", Text: text}), want) })
	}
}

func TestFilesThatCronIgnores(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	const text = "0 2 * * * app dlock run j job\n"
	for _, c := range []struct {
		name, text string
		mode       os.FileMode
		want       string
	}{
		{"shop", text, 0o644, ""},
		{"shop", text, 0o664, "shop:1: warning: users other than root may write"},
		{"shop", text, 0o646, "shop:1: warning: users other than root may write"},
		{"shop", "0 2 * * * app other\n", 0o664, ""},
		{"shop.cron", "0 * * * * app dlock run j job", 0o644, "shop.cron:1: warning: Debian's cron ignores this file"},
		{"shop.tar", "\x00", 0o644, ""},
		{"shop.dpkg-old", text, 0o644, ""},
	} {
		etc := t.TempDir()
		path := filepath.Join(etc, "cron.d", c.name)
		if err := cmp.Or(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.text), c.mode), os.Chmod(path, c.mode)); err != nil {
			t.Fatal(err)
		}
		tables, failures := Host{Etc: etc, Timeout: time.Hour}.Tables("app")
		if len(failures) > 0 {
			t.Errorf("%s: %v", c.name, failures)
		}
		expect(t, plainLinter(t).Check(tables...), c.want)
	}
}

func TestPersonalCrontabIsNamedAfterItsUser(t *testing.T) {
	bin := t.TempDir()
	t.Setenv("PATH", bin)
	if err := os.WriteFile(filepath.Join(bin, "crontab"), []byte("#!/bin/sh\necho '@hourly dlock run j job'"), 0o700); err != nil {
		t.Fatal(err)
	}
	tables, _ := Host{Etc: t.TempDir(), Timeout: time.Hour}.Tables("app")
	expect(t, plainLinter(t).Check(tables...), "app's crontab:1: error")
}

func TestDroppedVariableIsARiskIfItMovesLocks(t *testing.T) {
	for variable, want := range map[string]bool{
		"DLOCK_BACKEND=redis://h": true, "DLOCK_BACKEND_FILE=/etc/url": true, "DLOCK_NAMESPACE=staging": true,
		"DLOCK_BACKEND_FILE=" + target.MachineFile: false, "DLOCK_QUIET=1": false,
	} {
		found := Linter{BusyBox: true}.Check(Table{Text: variable + "\n"}).Findings
		if got := len(found) > 0 && found[0].IsRisk(); got != want {
			t.Errorf("%s: %v", variable, found)
		}
	}
}
