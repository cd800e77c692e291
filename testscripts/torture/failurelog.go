package torture

import (
	"os"
	"testing"
)

// This file keeps dlock's debug log if a test fails, because a random fault may never come again.

// DebugLogVariable returns the environment variable with which dlock processes share a new log.
func DebugLogVariable(t testing.TB) string {
	t.Helper()
	log, err := os.CreateTemp("", "dlock-debug-*.log")
	if err != nil {
		t.Fatal(err)
	}
	log.Close()
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the debug log is in", log.Name())
		} else {
			os.Remove(log.Name())
		}
	})
	return "DLOCK_DEBUG_LOG=" + log.Name()
}
