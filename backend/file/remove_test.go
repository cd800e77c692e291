package file

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// forgetAfterUse takes, releases and forgets a lock. It calls meanwhile, if there is one, with the path of the lock file
// before it forgets the lock.
func forgetAfterUse(t *testing.T, b *Backend, name string, meanwhile func(path string)) (left []os.DirEntry) {
	t.Helper()
	mustRelease(t, mustAcquire(t, b, request(name, exclusive)))
	if meanwhile != nil {
		meanwhile(filepath.Join(b.opts.Dir, baseName(b.opts.Namespace, name)+lockSuffix))
	}
	if err := b.Forget(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	left, err := os.ReadDir(b.opts.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return left
}

// A script opens the lock file with "exec 9>>FILE", and only calls flock(1) after the cleanup.
func TestForgetKeepsAScriptsLockFile(t *testing.T) {
	for _, tt := range []struct{ namespace, name string }{{"", "j"}, {"", "dlock-j"}, {"previews", "j"}} {
		b := New(Options{Dir: t.TempDir(), Namespace: tt.namespace})
		var script *os.File
		forgetAfterUse(t, b, tt.name, func(path string) {
			var err error
			if script, err = os.Open(path); err != nil {
				t.Fatal(err)
			}
		})
		if err := flock(script, unix.LOCK_EX|unix.LOCK_NB); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Acquire(t.Context(), noWait(request(tt.name, exclusive))); !isBusy(err) {
			t.Errorf("%+v: got %v, but the script has the lock", tt, err)
		}
		unlock(script)
	}
}

func TestForgottenLockIsNotListed(t *testing.T) {
	b := newBackend(t)
	if left := forgetAfterUse(t, b, "j", nil); len(left) != 1 || left[0].Name() != "j"+lockSuffix {
		t.Errorf("left: %v, want only the lock file", left)
	}
	if list, err := b.Inspect(t.Context()); err != nil || len(list) > 0 {
		t.Errorf("listed: %+v, %v", list, err)
	}
}
