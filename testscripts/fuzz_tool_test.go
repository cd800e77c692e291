package testscripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fuzzingGo stands in for go. Its one fuzz test prints $FAILURE and fails, the first $FAILS times.
const fuzzingGo = `#!/bin/sh
case $* in
list*) echo pkg ;;
*-list*) echo FuzzIt ;;
*)
	echo ran | tee -a "$0.runs"
	[ $(wc -l <"$0.runs") -gt "$FAILS" ] || { printf '%s\n' "$FAILURE"; exit 1; } ;;
esac
`

func TestFuzzToolOnlyRepeatsAFalseAlarm(t *testing.T) {
	const deadline = "--- FAIL: FuzzIt (10.11s)\n    context deadline exceeded\n"
	for name, c := range map[string]struct {
		failure, fails string
		runs           int
		passes         bool
	}{
		"no failure":       {"", "0", 1, true},
		"false alarm":      {deadline, "1", 2, true},
		"two false alarms": {deadline, "2", 2, false},
		"failing input":    {deadline + "    Failing input written to testdata/fuzz/FuzzIt/1", "1", 1, false},
		"failing seed":     {"    --- FAIL: FuzzIt/seed#0 (0.00s)\n        it_test.go:9: context deadline exceeded", "1", 1, false},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "go"), []byte(fuzzingGo), 0o755); err != nil {
			t.Fatal(err)
		}
		fuzz := exec.Command("../tools/fuzz")
		fuzz.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "FAILURE=" + c.failure, "FAILS=" + c.fails}
		out, err := fuzz.CombinedOutput()
		if runs := strings.Count(string(out), "ran\n"); runs != c.runs || (err == nil) != c.passes {
			t.Errorf("%s: %d runs, %v\n%s", name, runs, err, out)
		}
	}
}
