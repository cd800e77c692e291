package joblog

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// begin opens a log that has an old line without its end.
func begin(t *testing.T) (f *File, path string) {
	path = filepath.Join(t.TempDir(), "job.log")
	check(t, os.WriteFile(path, []byte("an old line"), 0o600))
	f, err := Open(path, "nightly")
	check(t, err)
	return f, path
}

func write(t *testing.T, f *File, output string) {
	_, err := f.Output().WriteString(output)
	check(t, err)
}

func TestLastLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for output, want := range map[string][]string{
			"":                                     nil,
			"one\n\n  \n  two":                     {"one", "  two"},
			"dos\r\n10%\r50%\rfailed\r\n":          {"dos", "failed"},
			"\x1b[1;31mred\x1b[0m\tand\x1b(B\x00!": {"red and!"},
			"\x1b]0;title\aa\x1b]8;;u\x1b\\b":      {"ab"},
			"gr\xfcn \u202egrün\u009b2J":           {"grn grün"},
			"+ PGPASSWORD='a b' psql":              {"+ PGPASSWORD=…"},
			"PGPASS\x1b[0mWORD=x":                  {"PGPASSWORD=…"},
			"TOKEN=a\rb":                           {"TOKEN=…"},
			"no postgres://ann:hunter2@db/x here":  {"no postgres://db/… here"},
			mark + "2027-01-04 inner: started\nx":  {"x"},

			"PASSWORD=" + strings.Repeat("s", endSize) + "\nend\n": {"PASSWORD=…", "end"},
			strings.Repeat("9%\r", endSize) + "failed":             {"failed"},
			strings.Repeat("s", endSize+1):                         {strings.Repeat("s", headChars) + "…"},
			"before\n" + strings.Repeat("ü", 1<<20) + "\nafter\n":  {"before", strings.Repeat("ü", headChars) + "…", "after"},
			strings.Repeat("s", maxLineSize+1):                     nil,
		} {
			f, _ := begin(t)
			write(t, f, output)
			if got, _ := f.Close(t.Context(), "exit code 1", true); !slices.Equal(got, want) {
				t.Errorf("%.50q ends with %.50q, want %q", output, got, want)
			}
		}
	})
}

func TestRunStandsBetweenTwoLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, path := begin(t)
		write(t, f, "output")
		f.Close(t.Context(), "exit code 3", true)
		text, err := os.ReadFile(path)
		check(t, err)
		if !regexp.MustCompile(`\Aan old line\n=== dlock \S+ nightly: started\noutput\n=== dlock \S+ nightly: exit code 3\n\z`).Match(text) {
			t.Errorf("the log is:\n%s", text)
		}
	})
}

// awaitOutput can't sleep, since virtual time stands still while the log waits for its copier.
func awaitOutput(t *testing.T, path, output string) {
	for ; ; runtime.Gosched() {
		text, err := os.ReadFile(path)
		check(t, err)
		if strings.HasSuffix(string(text), output) {
			return
		}
	}
}

func TestRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			rotate func(path string) error
			after  string
			want   []string
		}{
			"renamed":   {func(path string) error { return os.Rename(path, path+".1") }, "after\n", []string{"before", "after"}},
			"truncated": {func(path string) error { return os.Truncate(path, 0) }, "after\n", []string{"after"}},
			"regrown":   {func(path string) error { return os.Truncate(path, 0) }, strings.Repeat("x", 99) + "\nafter\n", []string{strings.Repeat("x", 99), "after"}},
		} {
			f, path := begin(t)
			write(t, f, "before\n")
			awaitOutput(t, path, "before\n")
			check(t, c.rotate(path))
			write(t, f, c.after)
			if got, _ := f.Close(t.Context(), "exit code 1", true); !slices.Equal(got, c.want) {
				t.Errorf("%s: %q, want %q", name, got, c.want)
			}
		}
	})
}

func TestOnlyTheEndIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, path := begin(t)
		check(t, os.Truncate(path, 1<<30))
		write(t, f, "\nend\n")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		lines, _ := f.Close(t.Context(), "exit code 1", true)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 1<<20 || !slices.Equal(lines, []string{"end"}) {
			t.Errorf("%d bytes were allocated for %.50q", allocated, lines)
		}
	})
}

func TestFailedWriteIsReportedWithTheLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := begin(t)
		write(t, f, "half a li")
		check(t, f.output.Close())
		if lines, err := f.Close(t.Context(), "exit code 1", true); err != os.ErrClosed || !slices.Equal(lines, []string{"half a li"}) {
			t.Errorf("got %q and %v", lines, err)
		}
	})
}

func TestFIFO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "fifo")
		check(t, syscall.Mkfifo(path, 0o600))
		if _, err := Open(path, "j"); err == nil || err.Error() != "nothing reads from it" {
			t.Errorf("without a reader: %v", err)
		}
		reader, err := os.OpenFile(path, os.O_RDWR, 0)
		check(t, err)
		defer reader.Close()
		f, err := Open(path, "j")
		check(t, err)
		write(t, f, "output\n")
		if lines, _ := f.Close(t.Context(), "exit code 1", true); lines != nil {
			t.Errorf("dlock has read %q", lines)
		}
		text := make([]byte, 999)
		if n, _ := reader.Read(text); !strings.Contains(string(text[:n]), "started\noutput\n") {
			t.Errorf("the reader got %q", text[:n])
		}
	})
}

func TestBusyCPU(t *testing.T) {
	fast := escapes
	defer func() { escapes = fast }()
	escapes = func() *regexp.Regexp { // called for each line that is cleaned
		time.Sleep(2 * limit)
		return fast()
	}
	synctest.Test(t, func(t *testing.T) {
		succeeded, _ := begin(t)
		write(t, succeeded, "done\n")
		began := time.Now()
		if lines, err := succeeded.Close(t.Context(), "exit code 0", false); err != nil || lines != nil || time.Since(began) > 0 {
			t.Errorf("a success took %v, and gave %q and %v", time.Since(began), lines, err)
		}
		failed, _ := begin(t)
		write(t, failed, "no space left\n")
		if lines, err := failed.Close(t.Context(), "exit code 1", true); err != nil || !slices.Equal(lines, []string{"no space left"}) {
			t.Errorf("a failure gave %q and %v", lines, err)
		}
	})
}
