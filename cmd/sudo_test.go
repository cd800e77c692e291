package cmd

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/dlock/dlock/engine/target"
)

func TestSudoKeepsTheLock(t *testing.T) {
	for _, name := range placeVariables {
		t.Setenv(name, "") // restores it after the test
		os.Unsetenv(name)
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	expect := func(dir string, want ...string) {
		t.Helper()
		got, err := exec.Command("sh", "-c", `printf '%s\n' `+sudoDlock(dir)).Output()
		if err != nil || string(got) != strings.Join(want, "\n")+"\n" {
			t.Errorf("got %q, %v; want the words %q", got, err, want)
		}
	}
	expect("", "sudo", program)
	expect("/home/a b/locks", "sudo", "DLOCK_BACKEND=file:///home/a%20b/locks", program)
	t.Setenv("DLOCK_BACKEND", "postgres://")
	t.Setenv("DLOCK_NAMESPACE", "")
	t.Setenv("PGHOST", "db")
	t.Setenv("PGPASSWORD", "secret")
	expect("", "sudo", "--preserve-env=DLOCK_BACKEND,DLOCK_NAMESPACE,PGHOST", program)
}

func TestSudoAdviceOmitsARandomDirectory(t *testing.T) {
	for dir, random := range map[string]bool{"/var/tmp/dlock-33-12345/locks": true, "/var/tmp/app/.local/state/dlock": false} {
		if got := sudoRunAdvice(target.Target{}, dir); strings.Contains(got, dir) == random || strings.Contains(got, "moves the lock") != random {
			t.Errorf("%s: %s", dir, got)
		}
	}
}

func TestSudoAdviceKeepsAPasswordOutOfTheLog(t *testing.T) {
	for url, hasPassword := range map[string]bool{"redis://:pw@db": true, "postgres://db/locks?password=pw": true, "postgres://app@db:5432/locks": false} {
		t.Setenv("DLOCK_BACKEND", url)
		got := sudoRunAdvice(target.Target{URL: url}, "")
		if strings.Contains(got, "--backend-file FILE") != hasPassword || strings.Contains(got, "=DLOCK_BACKEND") == hasPassword {
			t.Errorf("%s: %s", url, got)
		}
	}
}
