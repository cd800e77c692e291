package file

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

// stickyDir returns a directory like /var/tmp.
func stickyDir(t *testing.T) string {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestFirstRunsOfAnAccountChooseOneDirectory(t *testing.T) {
	for range 20 {
		base, dirs := stickyDir(t), make([]string, 6)
		var runs sync.WaitGroup
		for i := range dirs {
			runs.Go(func() {
				var err error
				if dirs[i], err = chooseAccountDir(base); err != nil {
					t.Error(err)
				}
			})
		}
		runs.Wait()
		if dirs = slices.Compact(dirs); len(dirs) != 1 {
			t.Fatalf("several directories: %q", dirs)
		}
	}
}

func TestPreparedDirectoriesAreIgnored(t *testing.T) {
	base := stickyDir(t)
	prepared := filepath.Join(base, accountPrefix()+"prepared")
	err := errors.Join(
		os.MkdirAll(base+"/target/locks", 0o700), os.Symlink("target", prepared+"-link"),
		os.MkdirAll(prepared+"-open/locks", 0o700), os.Chmod(prepared+"-open", 0o777))
	if integration.IsRoot() {
		err = errors.Join(err, os.MkdirAll(prepared+"/locks", 0o700), os.Chown(prepared, 12345, 12345))
	}
	if err != nil {
		t.Fatal(err)
	}
	if dir, err := chooseAccountDir(base); err != nil || strings.HasPrefix(dir, prepared) {
		t.Errorf("chose %q, %v", dir, err)
	}
	if err := os.Chmod(base, 0o777); err != nil {
		t.Fatal(err)
	}
	if dir, err := chooseAccountDir(base); err == nil {
		t.Errorf("chose %q, which others can rename", dir)
	}
}

func TestLocksOfAnAccountDoNotMove(t *testing.T) {
	base, usual := stickyDir(t), filepath.Join(t.TempDir(), userDir)
	expect := func(when, want string) {
		t.Helper()
		if got, err := accountDir(usual, base); got != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", when, got, err, want)
		}
	}
	expect("with a home directory", usual)
	own, err := chooseAccountDir(base)
	if err != nil {
		t.Fatal(err)
	}
	expect("after it got a home directory", own)
	writeFile(t, usual+"/j.lock", "")
	expect("with locks in the home directory", usual)
	if isServiceAccount(1000, "/home/unmounted") || !isServiceAccount(33, "/var/www") {
		t.Error("people and service accounts are confused")
	}
}

// On another host, a pasted random name would create a second directory, which may become the account's default.
func TestHintOmitsTheRandomDirectory(t *testing.T) {
	err := networkError(filepath.Join(accountBase, accountPrefix()+"12345", accountLocks), "nfs")
	if _, hint, _ := strings.Cut(err.Error(), "--backend"); strings.Contains(hint, "12345") {
		t.Error(err)
	}
}

func TestReadOnlyHintLacksTheRandomDirectory(t *testing.T) {
	b := New(Options{Dir: filepath.Join(accountBase, accountPrefix()+"12345", accountLocks)})
	if hint := b.readOnlyRemedy(); !strings.HasSuffix(hint, "add ReadWritePaths=/var/tmp") {
		t.Errorf("the hint is %q", hint)
	}
}
