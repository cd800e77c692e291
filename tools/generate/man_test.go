package main

import (
	"strings"
	"testing"
)

func TestEveryPagePointsToTheManual(t *testing.T) {
	all, err := files()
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
