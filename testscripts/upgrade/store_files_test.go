package upgrade

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
)

// files is a directory with a subdirectory for each place.
type files string

func startFiles(t *testing.T) store { return files(t.TempDir()) }

func (f files) path(place int, name string) string {
	return filepath.Join(string(f), strconv.Itoa(place), name)
}

func (f files) create(_ *testing.T, place int) string { return "file://" + f.path(place, "") }

// dump also notes which files are locked, since that is how dlock knows that a process lives.
func (f files) dump(t *testing.T, place int) []entry {
	entries := readTree(t, f.path(place, ""))
	for i, e := range entries {
		file, err := os.Open(f.path(place, e.Key))
		check(t, err)
		if syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil {
			entries[i].Lease = "exclusive"
		} else if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			entries[i].Lease = "shared"
		}
		check(t, syscall.Flock(int(file.Fd()), syscall.LOCK_UN))
		file.Close()
	}
	return entries
}

func (f files) restore(t *testing.T, place int, s *sample) {
	s.rewrite(t, strings.NewReplacer(sampleBoot, boottime.BootID()).Replace) // a reboot ends all file locks
	for _, e := range s.Entries {
		writeFile(t, f.path(place, e.Key), e.Value)
		if how, locked := map[string]int{"exclusive": syscall.LOCK_EX, "shared": syscall.LOCK_SH}[e.Lease]; locked {
			file, err := os.Open(f.path(place, e.Key))
			check(t, err)
			t.Cleanup(func() { file.Close() })
			check(t, syscall.Flock(int(file.Fd()), how))
		}
	}
}

func readTree(t *testing.T, dir string) (entries []entry) {
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			entries = append(entries, entry{Key: name, Value: readFile(t, filepath.Join(dir, name))})
		}
		return err
	}))
	return entries
}

// awaitKernelQueue waits until the job's place in the queue is final. The kernel keeps the order, and dlock inspect lists
// a waiter just before it calls flock(2).
func (j job) awaitKernelQueue(dir, name string) {
	j.t.Helper()
	var queue syscall.Stat_t
	check(j.t, syscall.Stat(filepath.Join(dir, name+".dlock", "queue"), &queue))
	entry := regexp.MustCompile(fmt.Sprintf(`FLOCK .* %d \S+:%d `, j.pid, queue.Ino))
	backendtest.Eventually(j.t, "the waiter is in the kernel's queue", func() bool {
		return entry.MatchString(readFile(j.t, "/proc/locks"))
	})
}
