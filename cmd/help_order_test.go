package cmd

import (
	"regexp"
	"testing"
)

func TestHelpListsMainCommandsFirst(t *testing.T) {
	want := regexp.MustCompile(`Commands:\n  run .*\n  inspect .*\n  silence .*\n  pause .*\n  resume .*\n  acquire .*\n  release `)
	for _, flag := range []string{"-h", "--help"} {
		if help := helpOf(t, flag); !want.MatchString(help) {
			t.Errorf("dlock %s:\n%s", flag, help)
		}
	}
}
