package cmd

import (
	"regexp"
	"testing"
)

func TestHelpListsMainCommandsFirst(t *testing.T) {
	want := regexp.MustCompile(`Commands:\n  run .*\n  inspect .*\n  acquire .*\n  release .*\n  bench .*\n  completion `)
	for _, flag := range []string{"-h", "--help"} {
		if help := helpOf(t, flag); !want.MatchString(help) {
			t.Errorf("dlock %s:\n%s", flag, help)
		}
	}
}
