package main

import (
	"strings"
	"testing"
)

func TestEveryPagePointsToTheManual(t *testing.T) {
	all, err := files(top)
	if err != nil {
		t.Fatal(err)
	}
	for name, page := range all {
		_, seeAlso, _ := strings.Cut(string(page), ".SH SEE ALSO")
		if strings.HasPrefix(name, "man/") && !strings.Contains(seeAlso, "/usr/share/doc/dlock/README.md") {
			t.Errorf("%s does not name the manual", name)
		}
	}
}

func TestExamplesAndOptionsComeBeforeNotes(t *testing.T) {
	all, err := files(top)
	if err != nil {
		t.Fatal(err)
	}
	rest := string(all["man/dlock-run.1"])
	for _, title := range []string{"NAME", "DESCRIPTION", "EXAMPLE", "OPTIONS", "NOTES ON FLAGS", "EXIT STATUS", "SEE ALSO"} {
		var found bool
		if _, rest, found = strings.Cut(rest, "\n.SH "+title+"\n"); !found {
			t.Fatalf("the section %s is missing, or comes too early", title)
		}
	}
}

func TestPagesExplainCommandsCronAndRareFlags(t *testing.T) {
	all, err := files(top)
	if err != nil {
		t.Fatal(err)
	}
	const aboutReplace = "the one that asked last wins"
	for name, phrases := range map[string][]string{
		"man/dlock.1":           {"crontab", "Remove retired jobs and unused locks"},
		"man/dlock-run.1":       {"crontab", aboutReplace},
		referenceDir + "run.md": {aboutReplace},
	} {
		for _, phrase := range phrases {
			if !strings.Contains(string(all[name]), phrase) {
				t.Errorf("%s lacks %q", name, phrase)
			}
		}
	}
}
