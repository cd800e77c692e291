package cmd

import (
	"bytes"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestAllHelpFits80Columns(t *testing.T) {
	lines := [][]string{{"--help"}, {"help", "help"}}
	for _, name := range namesOf(Root()) {
		lines = append(lines, []string{name, "--help"})
	}
	for _, args := range lines {
		for line := range strings.SplitSeq(helpOf(t, args...), "\n") {
			isCrontab := strings.HasPrefix(line, "  0 2 * * ") // cron allows no line break
			if width := utf8.RuneCountInString(line); (width > 80 && !isCrontab) || strings.Contains(line, "\t") {
				t.Errorf("dlock %v: %d columns: %s", args, width, line)
			}
		}
	}
}

func TestEveryFlagHasOneGroup(t *testing.T) {
	root := Root()
	for _, c := range append(root.Commands(), root) {
		help := helpOfCommand(t, c, "--help")
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if n := len(flagLine(f.Name).FindAllString(help, -1)); n != 1 && !f.Hidden {
				t.Errorf("%s --help lists --%s %d times; name it once in flaggroup.go", c.CommandPath(), f.Name, n)
			}
		})
	}
}

func TestShortHelpFitsOneScreen(t *testing.T) {
	root := Root()
	root.InitDefaultHelpCmd()
	for _, c := range append(root.Commands(), root) {
		help := helpOfCommand(t, c, "-h")
		// The prompts before and after the help take two of the 24 lines.
		if strings.Count(help, "\n") > 22 || regexp.MustCompile(`.{81}|\t`).MatchString(help) {
			t.Errorf("%s -h does not fit; see commonFlags:\n%s", c.CommandPath(), help)
		}
		if !strings.Contains(help, c.CommandPath()+" --help") {
			t.Errorf("%s -h does not mention --help", c.CommandPath())
		}
	}
}

func TestHelpBeginsWithThePurpose(t *testing.T) {
	root := Root()
	sentences := regexp.MustCompile(`^(\S.*\n){0,3}\S.*\.\n\nUsage:`)
	for _, c := range append(root.Commands(), root) {
		for _, flag := range []string{"-h", "--help"} {
			if help := helpOfCommand(t, c, flag); !sentences.MatchString(help) {
				t.Errorf("%s %s:\n%s", c.CommandPath(), flag, help)
			}
		}
	}
}

func TestShortHelpInOtherSpellings(t *testing.T) {
	for _, args := range [][]string{{"run", "-h"}, {"exec", "-nh"}, {"-q", "run", "-h"}} {
		help := helpOf(t, args...)
		if lines := strings.Count(help, "\n"); lines > 22 {
			t.Errorf("dlock %v: %d lines:\n%s", args, lines, help)
		}
		for _, want := range []string{"dlock run --cron '", "--no-wait", "--max-run D", "--cron EXPR", "dlock run --help", "man dlock-run"} {
			if !strings.Contains(help, want) {
				t.Errorf("dlock %v lacks %q", args, want)
			}
		}
	}
}

func TestShortHelpSpellsFlagsAsTheFullHelpDoes(t *testing.T) {
	spelling := regexp.MustCompile(`(?m)^  (-\w, | {4})--\S+( \S+)?  `)
	for _, c := range Root().Commands() {
		full := helpOfCommand(t, c, "--help")
		flags := spelling.FindAllString(helpOfCommand(t, c, "-h"), -1)
		if len(flags) == 0 && c.HasAvailableLocalFlags() {
			t.Errorf("%s -h lists no flag", c.CommandPath())
		}
		for _, flag := range flags {
			if !strings.Contains(full, flag) {
				t.Errorf("%s --help lacks %q", c.CommandPath(), flag)
			}
		}
	}
}

func TestHelpListsCommonFlagsFirst(t *testing.T) {
	help := helpOf(t, "help", "run")
	beforeRare := flagLine("(kill-mode|stop-signal|period-offset|pool|supersede|min-hold|on-lost)").Split(help, 2)[0]
	for _, name := range []string{"no-wait", "wait", "cron", "once-per", "max-run", "backend"} {
		if !flagLine(name).MatchString(beforeRare) {
			t.Errorf("a rare flag comes before --%s", name)
		}
	}
}

func helpOfCommand(t *testing.T, c *cobra.Command, flag string) string {
	t.Helper()
	return helpOf(t, append(strings.Fields(c.CommandPath())[1:], flag)...)
}

func helpOf(t *testing.T, args ...string) string {
	t.Helper()
	var help bytes.Buffer
	if code := Main(args, nil, &help, &help); code != 0 || !strings.Contains(help.String(), "Usage:") {
		t.Fatalf("dlock %v: exit code %d: %s", args, code, &help)
	}
	return help.String()
}

// flagLine matches the line that begins the help of a flag.
func flagLine(name string) *regexp.Regexp {
	return regexp.MustCompile(`(?m)^  (-\w, | {4})--` + name + ` `)
}
