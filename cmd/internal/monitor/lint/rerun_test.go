package lint

import (
	"slices"
	"testing"
)

// findJob returns the starts of "job" in a personal crontab. Its parser takes the first argument after "run" as the name.
func findJob(t *testing.T, crontab string) []Start {
	l := Linter{ShIsDash: true, ParseRun: func(args []string, _ Variables) (Run, bool) {
		if len(args) < 2 || args[0] != "run" {
			return Run{}, false
		}
		return Run{WrittenName: args[1]}, true
	}}
	return l.Starts(Host{Etc: t.TempDir(), Timeout: ThisHost.Timeout}, Table{Text: crontab, Format: UserFormat}).Of("job")
}

func TestLineIsCutAtTheGate(t *testing.T) {
	for command, want := range map[string][3]string{
		"dlock run job -- a $(b)":                     {"", "P run job -- true", "dlock --retry-failed=true run job -- a $(b)"},
		"cd x && A=1 nice dlock run job -c 'a;b' >f;": {"cd x && ", "A=1 nice P run job -- true", "A=1 nice dlock --retry-failed=true run job -c 'a;b' >f"},
		"a || b | /bin/dlock 2>e run job a -c b | c":  {"a || ", "P run job a -c b", "b | /bin/dlock --retry-failed=true 2>e run job a -c b | c"},
		"a & dlock run j$(b) -- c # d; e":             {"a & ", "P run j$(b) -- true", "dlock --retry-failed=true run j$(b) -- c"},
		"echo \xe4\xf6; dlock run job -- \xfc":        {"echo \xe4\xf6; ", "P run job -- true", "dlock --retry-failed=true run job -- \xfc"},
		"dlock inspect -q a || dlock run job -- b":    {"dlock inspect -q a || ", "P run job -- true", "dlock --retry-failed=true run job -- b"},
	} {
		found := findJob(t, "# dlock-lint: ignore\n@daily "+command+"\n")
		if len(found) != 1 {
			t.Fatalf("%s: %d starts", command, len(found))
		}
		line, err := found[0].Line("P")
		if got := [3]string{line.Before, line.Probe, line.Pipeline}; err != nil || got != want {
			t.Errorf("%s: got %q, %v", command, got, err)
		}
	}
}

func TestLinesThatCannotBeRepeated(t *testing.T) {
	for crontab, want := range map[string]error{
		"@daily dlock run job -- a; b":                      ErrGoesOn,
		"@daily dlock run job -- a && b":                    ErrGoesOn,
		"@daily a && dlock run job -- a || true":            ErrGoesOn,
		"@daily a && dlock run job -- a &":                  ErrGoesOn,
		"@daily (dlock run job -- a)":                       errNested,
		"@daily { dlock run job -- a; b; } | c":             errNested,
		"@daily if a; then dlock run job -- a; fi":          errNested,
		"@daily sh -c 'dlock run job -- a'":                 errNested,
		"@daily a $(dlock run job -- a)":                    errNested,
		"@daily dlock run job -- a &>/dev/null":             errBackground,
		"@daily su app -c 'dlock run job -- a'":             errHidden,
		"@daily ! dlock run job -- a":                       errNested,
		"@daily dlock run other -- a; dlock run job -- a":   errOtherRun,
		"@daily nice /usr/bin/sudo -u b dlock run job -- a": errOtherUser,
		"SHELL=/bin/csh\n@daily dlock run job -- a":         errOtherShell,
		"@daily dlock run job -- a\r":                       errReturn,
	} {
		found := findJob(t, crontab+"\n")
		if len(found) != 1 {
			t.Fatalf("%q: %d starts", crontab, len(found))
		}
		if _, err := found[0].Line("P"); err != want {
			t.Errorf("%q: got %v, want %v", crontab, err, want)
		}
	}
}

func TestExactNameComesBeforeAGuess(t *testing.T) {
	for crontab, want := range map[string][]string{
		"@daily dlock run $(a) -- b\n@daily dlock run job -- c\n":    {"dlock run job -- c"},
		"@daily dlock run $(a) -- b\n@daily dlock run x$(a) -- c\n":  {"dlock run $(a) -- b"},
		"N=job\n@daily dlock run $N -- b\n#@daily dlock run job c\n": {"dlock run $N -- b"},
		"@daily dlock run j.b -- a\n@daily dlock run jobs -- a\n":    nil,
	} {
		var got []string
		for _, s := range findJob(t, crontab) {
			got = append(got, s.Command)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %q", crontab, got)
		}
	}
}

func TestPercentSignsAndBackslashes(t *testing.T) {
	for _, c := range []struct {
		written        string
		isDebian       bool
		command, input string
	}{
		{`a \% b\\c \d`, true, `a % b\c \d`, ""},
		{`a \% b\\c \d`, false, `a % b\\c \d`, ""},
		{`a\\%b\%%c\\%`, true, `a\`, "b%\nc\\\\\n"},
		{`-n a%`, false, "a", ""},
	} {
		if command, input, _ := (line{}).asCronPasses(c.written, c.isDebian); command != c.command || input != c.input {
			t.Errorf("%s: got %q and %q", c.written, command, input)
		}
	}
}
