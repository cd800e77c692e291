//go:build testall

package testscripts

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/consultest"
)

func TestNameThatConsul2RefusesAffectsNoOtherJob(t *testing.T) {
	t.Parallel()
	const refused, rule = "Deploy site-refs/heads/main", "refuses this name"
	server := consultest.Start(t)
	before, after, files := server.URL(), consultest.AsConsul2(t, server), directory(t.TempDir(), 0)
	tryDlock(t, 0, "run", "-b", before, "--sequence=1", refused, "true")
	tryDlock(t, 1, "run", "-b", before, "--once-per=30d", "invoices", "false")
	mustPrint := func(out string, words ...string) {
		t.Helper()
		for _, word := range words {
			if !strings.Contains(out, word) {
				t.Errorf("%q is missing in:\n%s", word, out)
			}
		}
	}

	mustPrint(tryDlock(t, 64, "run", "-b", after, refused, "true"), rule)
	mustPrint(tryDlock(t, 1, "inspect", "-b", after, "--check"), "invoices: failed", refused, rule)
	mustPrint(tryDlock(t, 1, "inspect", "-b", after, "--check", "invoices", refused), "invoices: failed", rule)
	mustPrint(tryDlock(t, 0, "inspect", "-b", after, "--check", "--notify=cat"), "invoices: failed", rule)
	mustPrint(tryDlock(t, 64, "forget", "-b", after, refused), rule)

	mustPrint(tryDlock(t, 69, "copy", "-b", after, files), rule)
	mustPrint(tryDlock(t, 1, "inspect", "-b", files, "--check"), "invoices: failed")

	tryDlock(t, 0, "copy", "-b", before, files)
	mustPrint(tryDlock(t, 69, "copy", "-b", files, after+"/other"), rule)
	mustPrint(tryDlock(t, 1, "inspect", "-b", after+"/other", "--check"), "invoices: failed")
}
