package joblog

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// Patterns for the parts of a log.
const (
	startLine    = `=== dlock \S+ nightly: started\n`
	earlierLines = `monday\n` + startLine
	restoredLine = `=== dlock \S+ nightly: the log was emptied .* restored the lines above.* >&2 instead of >/dev/stderr\n`
	doubtLine    = `=== dlock \S+ nightly: the log was emptied .* Unless it was rotated, write >&2 .*\n`
	endLine      = `=== dlock \S+ nightly: exit code 1\n`
)

// oldLog returns the path of a log that nobody has read for a long time. Its name would be a bad pattern.
func oldLog(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "job[.log")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	check(t, os.Chtimes(path, time.Unix(1, 0), time.Time{}))
	return path
}

func start(t *testing.T, path string) *File {
	f, err := Open(path, "nightly")
	check(t, err)
	return f
}

// erase does what "printf TEXT >/dev/stderr" does in the command.
func erase(t *testing.T, f *File, text string) {
	check(t, os.WriteFile(descriptorPath(f.Output()), []byte(text), 0))
}

func finish(t *testing.T, f *File) (excerpt []string) {
	t.Helper()
	excerpt, err := f.Close("exit code 1", true)
	check(t, err)
	return excerpt
}

func content(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

func mustMatch(t *testing.T, path, pattern string) {
	t.Helper()
	if text := content(t, path); !regexp.MustCompile(`\A` + pattern + `\z`).MatchString(text) {
		t.Errorf("the log is:\n%.900s\nwant %s", text, pattern)
	}
}

// showsReads reports whether the file system of the tests keeps access times.
func showsReads(t *testing.T) bool {
	var disk unix.Statfs_t
	check(t, unix.Statfs(t.TempDir(), &disk))
	return disk.Flags&unix.ST_NOATIME == 0
}

// each runs a subtest in virtual time for each entry of a table.
func each[T any](t *testing.T, table map[string]T, test func(*testing.T, T)) {
	for name, entry := range table {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, entry) }) })
	}
}

func TestErasedLogIsRestored(t *testing.T) {
	type run struct {
		command func(t *testing.T, f *File, path string)
		want    string
	}
	const restored = earlierLines + restoredLine
	each(t, map[string]run{
		"with output afterward": {func(t *testing.T, f *File, _ string) {
			erase(t, f, "warning\n")
			write(t, f, "error")
		}, restored + `warning\nerror\n`},
		"without output": {func(t *testing.T, f *File, _ string) { erase(t, f, "") }, restored},
		"with too much output to move": {func(t *testing.T, f *File, _ string) {
			erase(t, f, strings.Repeat("x", moveSize))
		}, `x+\n` + restored},
		"and read later": {func(t *testing.T, f *File, path string) {
			erase(t, f, "warning\n")
			time.Sleep(2 * lookEvery)
			content(t, path)
		}, restored + `warning\n`},
		"beside the job's other files": {func(t *testing.T, f *File, path string) {
			for _, suffix := range []string{".sql", "-20270105.tar", "-errors.log"} {
				check(t, os.WriteFile(strings.TrimSuffix(path, ".log")+suffix, nil, 0o600))
			}
			erase(t, f, "warning\n")
		}, restored + `warning\n`},
	}, func(t *testing.T, r run) {
		path := oldLog(t, "monday\n")
		f := start(t, path)
		r.command(t, f, path)
		if excerpt := finish(t, f); slices.Contains(excerpt, "monday") {
			t.Errorf("the excerpt has a line of another run: %q", excerpt)
		}
		mustMatch(t, path, r.want+endLine)
	})
}

func TestOnlyTheEndOfALongLogIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := oldLog(t, strings.Repeat("monday\n", restoreSize))
		f := start(t, path)
		erase(t, f, "warning\n")
		finish(t, f)
		rest := strings.ReplaceAll(content(t, path), "monday\n", "")
		if size := len(content(t, path)) - len(rest); size < restoreSize-100 || size > restoreSize {
			t.Errorf("%d bytes were restored", size)
		}
		if !regexp.MustCompile(`\A` + startLine + `.* restored its last 1 MiB.*\nwarning\n` + endLine + `\z`).MatchString(rest) {
			t.Errorf("besides its whole lines, the log has:\n%s", rest)
		}
	})
}

func TestEarlierCopyPreventsNoRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := oldLog(t, "monday\n")
		check(t, os.WriteFile(path+".1", []byte("sunday\n"), 0o600))
		copied, err := os.Stat(path + ".1")
		check(t, err)
		check(t, os.Chtimes(path, time.Time{}, copied.ModTime().Add(time.Second)))
		f := start(t, path)
		erase(t, f, "warning\n")
		finish(t, f)
		mustMatch(t, path, earlierLines+restoredLine+`warning\n`+endLine)
	})
}

// These copies are written without reading the log, as it looks under noatime.
func TestCopyBesideTheLogPreventsARestore(t *testing.T) {
	each(t, map[string]string{
		"numbered": "job[.log.1", "compressed": "job[.log.1.gz", "dated": "job[.log-20270105", "old": "job[.log_old",
		"with its extension": "job[.1.log", "dated, with its extension": "job[-2027-01-05.log.gz",
	}, func(t *testing.T, name string) {
		for _, beforeTheRun := range []bool{false, true} {
			path := oldLog(t, "monday\n")
			makeCopy := func() {
				copyPath := filepath.Join(filepath.Dir(path), name)
				check(t, os.WriteFile(copyPath, []byte("monday\n"), 0o600))
				check(t, os.Chtimes(copyPath, time.Time{}, time.Unix(1, 0))) // as with cp -p
			}
			if beforeTheRun {
				makeCopy()
			}
			f := start(t, path)
			if !beforeTheRun {
				makeCopy()
			}
			check(t, os.Truncate(path, 0))
			write(t, f, "output\n")
			finish(t, f)
			mustMatch(t, path, `output\n`+endLine)
		}
	})
}

func TestCopyElsewherePreventsARestore(t *testing.T) {
	want := `output\n` + doubtLine + endLine
	if !showsReads(t) { // a limit that the manual names
		want = earlierLines + restoredLine + `output\n` + endLine
	}
	each(t, map[string]time.Duration{"quick": 0, "slow": time.Hour}, func(t *testing.T, copying time.Duration) {
		path := oldLog(t, "monday\n")
		f := start(t, path)
		content(t, path)
		time.Sleep(copying)
		check(t, os.Truncate(path, 0))
		time.Sleep(copying)
		write(t, f, "output\n")
		finish(t, f)
		mustMatch(t, path, want)
	})
}

func TestShortenedLogStaysShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := oldLog(t, "monday\n")
		f := start(t, path)
		check(t, os.WriteFile(path, []byte(f.first), 0))
		finish(t, f)
		mustMatch(t, path, startLine+endLine)
	})
}

func TestLongRunRestoresNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := oldLog(t, "monday\n")
		f := start(t, path)
		check(t, os.Truncate(path, 0))
		time.Sleep(longRun + time.Second)
		finish(t, f)
		mustMatch(t, path, doubtLine+endLine)
	})
}

func TestRenamedLogGetsItsOwnLinesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := oldLog(t, "monday\n")
		f := start(t, path)
		check(t, os.Rename(path, path+".1"))
		check(t, os.WriteFile(path, nil, 0o600))
		erase(t, f, "warning\n")
		finish(t, f)
		mustMatch(t, path, "")
		mustMatch(t, path+".1", earlierLines+restoredLine+`warning\n`+endLine)
	})
}

func TestSharedLogIsRestoredOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 20 {
			path := oldLog(t, strings.Repeat("monday\n", 50_000))
			var runs []*File
			for range 3 {
				runs = append(runs, start(t, path))
				time.Sleep(time.Second) // so that their first lines differ
			}
			erase(t, runs[0], "warning\n")
			var ends sync.WaitGroup
			for _, f := range runs {
				ends.Go(func() { _, _ = f.Close("exit code 0", false) })
			}
			ends.Wait()
			text := content(t, path)
			for line, want := range map[string]int{"monday\n": 50_000, "warning\n": 1, wasEmptied: 1, "exit code 0\n": len(runs)} {
				if got := strings.Count(text, line); got != want {
					t.Fatalf("the log has %q %d times, want %d", line, got, want)
				}
			}
		}
	})
}

// Otherwise a run would take another one with the same log for a rotation.
func TestRunLeavesTheAccessTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := oldLog(t, "monday\n")
		finish(t, start(t, path))
		var st unix.Stat_t
		if err := unix.Stat(path, &st); err != nil || st.Atim.Sec != 1 {
			t.Errorf("the log was read at %v (%v)", st.Atim, err)
		}
	})
}

// A daemon that the command has started shares its descriptor, and with it the offset.
func TestRestoreLosesNoLineOfADaemon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines = 5000
		for range 20 {
			path := oldLog(t, strings.Repeat("monday\n", 50_000))
			f := start(t, path)
			erase(t, f, "")
			fd, err := unix.Dup(int(f.Output().Fd()))
			check(t, err)
			output := os.NewFile(uintptr(fd), path)
			var want strings.Builder
			var daemon sync.WaitGroup
			daemon.Go(func() {
				defer output.Close()
				for i := range lines {
					fmt.Fprintln(output, i)
					fmt.Fprintln(&want, i)
				}
			})
			finish(t, f)
			daemon.Wait()
			others := regexp.MustCompile(`(?m)^(=== .*)?\n`) // dlock may add a line end if it sees half of a write
			got, restored := strings.CutPrefix(content(t, path), strings.Repeat("monday\n", 50_000))
			if got = others.ReplaceAllString(got, ""); !restored || got != want.String() {
				t.Fatalf("restored: %v; the daemon's lines have %d bytes, want %d", restored, len(got), want.Len())
			}
		}
	})
}

func TestOtherLogWithASimilarNameIsNoCopy(t *testing.T) {
	each(t, map[string]string{"numbered": "job[2.log", "with a suffix": "job[.log.err"}, func(t *testing.T, name string) {
		path := oldLog(t, "monday\n")
		f := start(t, path)
		check(t, os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte("another job\n"), 0o600))
		erase(t, f, "warning\n")
		finish(t, f)
		mustMatch(t, path, earlierLines+restoredLine+`warning\n`+endLine)
	})
}

func TestRunThatBeganAfterTheErasureHasNoEarlierRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := oldLog(t, "monday\n")
		first := start(t, path)
		erase(t, first, "warning\n")
		time.Sleep(2 * lookEvery)
		second := start(t, path)
		erase(t, second, "error\n")
		finish(t, second)
		finish(t, first)
		mustMatch(t, path, earlierLines+restoredLine+`warning\n`+startLine+restoredLine+`error\n`+endLine+endLine)
	})
}

// dlock can't hide its own reads of another user's log, and with relatime, Linux only shows the first read after a write.
func TestOwnReadHidesNoRotation(t *testing.T) {
	f := start(t, oldLog(t, "monday\n"))
	defer finish(t, f)
	before := stat(f.reader)
	readLater := unix.NsecToTimespec(before.Ctim.Nano() + int64(time.Hour))
	check(t, unix.UtimesNano(descriptorPath(f.output), []unix.Timespec{readLater, before.Mtim}))
	defer watchRotation(f).stopWatching()
	if now := stat(f.reader); now.Atim.Nano() > now.Ctim.Nano() {
		t.Error("the next read would leave the access time as it is")
	}
}
