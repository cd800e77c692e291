package cmd

import (
	"strings"
	"testing"
)

func TestReportOfARefusedLineIsNoFileOfTheCommand(t *testing.T) {
	for line, want := range map[string]string{
		"run --typo --report ours name job":        "ours",
		"run --typo 5 --report ours name job":      "ours",
		"run --typo name job --report theirs":      "",
		"run --path p --typo --report ours -- job": "ours",
		"run --path p --report ours --typo job":    "ours",
		"run --path p --typo job --report theirs":  "",
	} {
		flags := newRunCmd(quietApp(), nil).Flags()
		findReportFlags(flags, strings.Fields(line))
		if got := flags.Lookup("report").Value.String(); got != want {
			t.Errorf("%s: the report goes to %q, want %q", line, got, want)
		}
	}
}
