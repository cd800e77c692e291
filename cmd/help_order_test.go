package cmd

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestHelpGroupsTheCommandsByTask(t *testing.T) {
	want := regexp.MustCompile(`\nRun jobs:\n  run .*\n  flock .*\n\nWatch them:\n  inspect .*\n  lint .*\n\nAnswer an alarm:\n  rerun `)
	help := helpOf(t, "--help")
	if !want.MatchString(help) {
		t.Errorf("dlock --help:\n%s", help)
	}
	for _, name := range slices.Sorted(maps.Keys(subcommands(nil))) {
		if n := len(regexp.MustCompile(`(?m)^  `+name+`  +[A-Z]`).FindAllString(help, -1)); n != 1 {
			t.Errorf("dlock --help lists %s %d times; name it once in tasks", name, n)
		}
	}
}

func TestShortHelpKeepsTheOrderOfTheGroups(t *testing.T) {
	want := regexp.MustCompile(`Commands:\n  run .*\n  inspect .*\n  lint .*\n  rerun .*\n  silence `)
	if help := helpOf(t, "-h"); !want.MatchString(help) {
		t.Errorf("dlock -h:\n%s", help)
	}
}

func TestShortHelpOfRunShowsAShellCommand(t *testing.T) {
	if help := helpOf(t, "run", "-h"); !strings.Contains(help, " -c '") {
		t.Errorf("dlock run -h:\n%s", help)
	}
}
