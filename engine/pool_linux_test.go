//go:build !portable

package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
)

// Other programs hold all members. Each line of the kernel's list takes allocations, so they show how often it is read.
func TestBusyMembersShareTheKernelsList(t *testing.T) {
	dir := t.TempDir()
	var names []string
	for i := range 500 {
		names = append(names, fmt.Sprint("gpu", i))
		f, err := os.Create(filepath.Join(dir, names[i]+".lock"))
		check(t, err)
		defer f.Close()
		check(t, unix.Flock(int(f.Fd()), unix.LOCK_EX))
	}
	s := Open(file.New(file.Options{Dir: dir}))
	defer s.Close()
	cost := func(members []string) float64 {
		return testing.AllocsPerRun(1, func() {
			if _, err := joinPoolOf(t, s, members, 1, 0); !errors.As(err, new(*backend.BusyError)) {
				t.Fatal(err)
			}
		})
	}
	if few, many := cost(names[:2]), cost(names[:50]); many > 5*few {
		t.Errorf("2 members take %.0f allocations, and 50 members take %.0f", few, many)
	}
}
