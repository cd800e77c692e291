package cmd

import (
	"encoding/json"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/services"
)

// panicOutput returns what dlock inspect prints if it panics with a value.
func panicOutput(t *testing.T, value string, flags ...string) string {
	t.Helper()
	var stderr strings.Builder
	a := newApp(nil, io.Discard, &stderr)
	a.find = func(string) services.Opener { panic(value) }
	if code := a.main(append([]string{"inspect", "--backend", "redis://:hunter2@localhost"}, flags...)); code != exitInternal {
		t.Errorf("exit code %d, want %d", code, exitInternal)
	}
	if strings.Contains(stderr.String(), "hunter2") {
		t.Errorf("the password appears:\n%s", &stderr)
	}
	return stderr.String()
}

func TestInternalErrorPrintsItsStackOnSeveralLines(t *testing.T) {
	const innerFrames = 200
	got := panicOutput(t, "broken\nredis://:hunter2@localhost \x1b[2J\n"+strings.Repeat("inner()\n", innerFrames))
	want := regexp.MustCompile(`(?s)^dlock: error: internal error: broken\ndlock: hint: please report it[^\n]*\n` +
		`.*\ngoroutine \d+ .*\n +\S*internal_error_test\.go:\d+`)
	if !want.MatchString(got) || strings.Count(got, "inner()\n") != innerFrames || regexp.MustCompile(`\\[nt]|\x1b`).MatchString(got) {
		t.Errorf("got:\n%s", got)
	}
}

func TestInternalErrorStaysJSON(t *testing.T) {
	got := panicOutput(t, "broken", "--log-format", "json")
	for line := range strings.Lines(got) {
		if !json.Valid([]byte(line)) {
			t.Errorf("not JSON: %s", line)
		}
	}
	if !strings.Contains(got, "internal_error_test.go") {
		t.Errorf("no stack in:\n%s", got)
	}
}
