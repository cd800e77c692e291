package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

const sample = `package sample

import (
	"os"
	"testing"
)

func TestPass(t *testing.T) { t.Log("noise") }
func TestSkip(t *testing.T) { t.Log("noise"); t.Skip("needs root") }
func TestPart(t *testing.T) { t.Attr("left-out", "needs root") }
func TestFail(t *testing.T) { t.Error("the cause") }
func TestExit(t *testing.T) { println("last words"); os.Exit(3) }
`

func TestSummary(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module sample\n", "sample_test.go": sample, "broken.go": "//go:build broken\n\npackage sample\n\nvar _ = typo\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		flag        string
		noSkips, ok bool
		want        string
	}{
		{"-run=Pass", true, true, "\n1 passed, 0 failed, 0 skipped\n"},
		{"-run=Skip|Part", false, true, "(needs root):\n  sample TestPart\n  sample TestSkip\n"},
		{"-run=Pass|Skip", true, false, "NO_SKIPS"},
		{"-run=Pass|Fail", false, false, "the cause"},
		{"-run=Pass|Exit", false, false, "last words"},
		{"-tags=broken", false, false, "undefined: typo"},
		{"-no-such-flag", false, false, "0 passed"},
	} {
		events, _ := exec.Command("go", "test", "-C", dir, "-vet=off", "-json", tt.flag, ".").Output() // the events tell the result
		var out strings.Builder
		ok := summarize(bytes.NewReader(events), &out, scope{}, tt.noSkips)
		if got := out.String(); ok != tt.ok || !strings.Contains(got, tt.want) || strings.Contains(got, "noise") {
			t.Errorf("%s: ok = %v, want %v and %q:\n%s", tt.flag, ok, tt.ok, tt.want, got)
		}
	}
}

func TestFailureOfGoTestItself(t *testing.T) {
	const events = `{"Action":"pass","Package":"sample","Test":"TestPass"}` + "\n" + `{"Action":"fail"}`
	var out strings.Builder
	if summarize(strings.NewReader(events), &out, scope{}, false) {
		t.Errorf("it passes:\n%s", &out)
	}
}

func TestSummaryNamesTheServices(t *testing.T) {
	var events, out strings.Builder
	for _, service := range []string{"file", "tair", "etcd"} { // etcd also has tests that need no server
		fmt.Fprintf(&events, `{"Action":"pass","Package":"%s/backend/%s","Test":"TestPass"}`+"\n", module, service)
	}
	s := scope{services: []string{"file", "tair", "etcd", "s3"}, imitated: []string{"tair"}, gaps: []integration.Gap{
		{Programs: []string{"etcd"}, Services: []string{"etcd"}, Reason: "too old"},
		{Programs: []string{"tmux"}, Reason: "no network"},
	}}
	const want = `
Missing helper programs:
  tmux: no network

Services not tested:
  etcd: too old
  s3: its tests didn't run

Services tested: file, tair (imitated)
`
	if ok := summarize(strings.NewReader(events.String()), &out, s, false); !ok || !strings.HasPrefix(out.String(), want) {
		t.Errorf("ok = %v:\n%s", ok, &out)
	}
}
