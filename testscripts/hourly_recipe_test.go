package testscripts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// hourlyRecipe returns the cron guide's script, with its bookmark in dir.
func hourlyRecipe(t *testing.T, dir string) string {
	return strings.ReplaceAll(printed(t, "../docs/cron-recipes.md", "(?s)## Process every hour.*?```text\n(.*?)```"), "/shared/", dir+"/")
}

func TestHourlyRecipeCatchesUp(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const etl = "#!/bin/sh\n[ ! -e broken ] && echo $2 >>processed\n"
	for name, script := range map[string]string{"hourly": hourlyRecipe(t, dir), "etl": etl} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	paste(t, dir, dir, `PATH=$PWD:$PATH
		fails() { if "$@" 2>/dev/null; then echo "succeeds: $*"; exit 1; fi; }
		fails env DLOCK_SCHEDULED=3600 hourly # without a bookmark
		echo 0 >etl.next
		fails hourly # without dlock
		DLOCK_SCHEDULED=3600 hourly
		touch broken
		fails env DLOCK_SCHEDULED=7200 hourly
		rm broken
		DLOCK_SCHEDULED=14400 hourly
		DLOCK_SCHEDULED=14400 hourly
		echo 1078009200 >etl.next
		dlock run --cron '0 0 29 2 */7' --time-zone UTC etl -- hourly`)
	if got, want := read(t, filepath.Join(dir, "processed")), "0\n3600\n7200\n10800\n1078009200\n"; got != want {
		t.Errorf("processed %q, want %q", got, want)
	}
}
