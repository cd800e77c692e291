package file

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

func mustPath(t *testing.T, path string) *Path {
	t.Helper()
	p, err := NewPath(path)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPathLocksExactlyThatFile(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.MkdirAll("a/b", 0o700), os.Symlink("a/b", "link")); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", 255)
	for path, same := range map[string]string{".lock": "./.lock", "link": "a/b/", "link/../f": "a/f", "x\n\xff": "x\n\xff", long: long} {
		p, other := mustPath(t, path), mustPath(t, same)
		for _, mode := range []backend.Mode{exclusive, shared} {
			h := mustAcquire(t, p, request(p.Name(), mode))
			mustBeBusy(t, other, request(other.Name(), exclusive))
			if holders, err := other.probe(); err != nil || len(holders) != 1 || holders[0].Mode != mode {
				t.Errorf("%q is held as %v, but the probe finds %+v, %v", path, mode, holders, err)
			}
			mustRelease(t, h)
		}
		if holders, err := p.probe(); err != nil || len(holders) > 0 {
			t.Errorf("%q is free, but the probe finds %+v, %v", path, holders, err)
		}
	}
	if files, _ := os.ReadDir("."); len(files) != 5 {
		t.Errorf("files beside the locked ones: %v", files)
	}
}

func TestReplacedPathIsLostAndItsWaiterLocksTheNewFile(t *testing.T) {
	p := mustPath(t, filepath.Join(t.TempDir(), "f"))
	h := mustAcquire(t, p, request(p.Name(), exclusive))
	waiter := backendtest.Wait(t, p, request(p.Name(), exclusive))
	if err := os.Remove(p.path); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrLost) {
		t.Errorf("renewal: %v, want ErrLost", err)
	}
	mustRelease(t, h)
	defer mustRelease(t, waiter.Hold(t))
	mustBeBusy(t, p, request(p.Name(), shared))
}

// The absolute path may be unusable: a parent of the working directory was renamed, or the user may not search it.
func TestRelativePathNeedsNoParents(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	p := mustPath(t, "f")
	if err := os.Rename(dir, dir+".moved"); err != nil {
		t.Fatal(err)
	}
	h := backendtest.MustAcquire(t, p, backendtest.Request("f", backendtest.Exclusive))
	if _, err := h.Renew(t.Context()); err != nil {
		t.Error(err)
	}
}
