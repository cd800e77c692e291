package integration

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"
)

// Gap is a server or helper program that "make test" couldn't get.
type Gap struct {
	Programs []string
	Services []string // that can't be tested without it. Empty for a helper
	Reason   string
}

// gapsVariable holds the gaps as JSON. tools/test sets it to what the preparation has found.
const gapsVariable = "DLOCK_TEST_GAPS"

// Gaps returns what this run of the tests goes without.
func Gaps() (gaps []Gap, err error) {
	// Reading the variable during a test makes go test drop its cached skip once the program is there.
	text := cmp.Or(os.Getenv(gapsVariable), "[]")
	if err := json.Unmarshal([]byte(text), &gaps); err != nil {
		return nil, fmt.Errorf("%s: %w", gapsVariable, err)
	}
	return gaps, nil
}

// SkipIfUnavailable skips a test if "make test" couldn't get the program.
func SkipIfUnavailable(t testing.TB, program string) {
	t.Helper()
	gaps, err := Gaps()
	if err != nil {
		t.Fatal(err)
	}
	for _, gap := range gaps {
		if slices.Contains(gap.Programs, program) {
			t.Skip("needs " + gap.Programs[0])
		}
	}
}
