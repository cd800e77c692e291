package daemon

import (
	"math"
	"os"
	"path/filepath"
	"testing"
)

func TestParentNeedsRoom(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		name, preferred string
		bytes           uint64
		want            string
	}{
		{"enough room", dir, 1, dir},
		{"too small", dir, math.MaxUint64, os.TempDir()},
		{"missing", filepath.Join(dir, "missing"), 0, os.TempDir()},
	} {
		if got := parent(c.preferred, c.bytes); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestDirectoryEndsWithItsTest(t *testing.T) {
	var dir string
	t.Run("server", func(t *testing.T) {
		dir = DirInMemory(t)
		if err := os.WriteFile(filepath.Join(dir, "data"), nil, 0o600); err != nil {
			t.Error(err)
		}
	})
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("%s after its test: %v", dir, err)
	}
}
