package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// These tests never name /dev/stdout. Under root, a fault would replace it.

func link(t *testing.T, target, name string) {
	t.Helper()
	if err := os.Symlink(target, name); err != nil {
		t.Fatal(err)
	}
}

// openLog opens the file "log" in a new working directory, where "out" is a link to its descriptor.
func openLog(t *testing.T, flags int) (fd int) {
	t.Helper()
	t.Chdir(t.TempDir())
	fd, err := unix.Open("log", flags|unix.O_CREAT, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	link(t, fmt.Sprint("/dev/fd/", fd), "out")
	return fd
}

func TestNamesOfADescriptor(t *testing.T) {
	fd := openLog(t, unix.O_WRONLY)
	link(t, "out", "chain")
	link(t, "/dev/fd", "fds")
	link(t, fmt.Sprint("fds/", fd), "relative")
	link(t, fmt.Sprint("fds/../fd/", fd), "parent")
	names := []string{"out", "chain", "relative", "parent"}
	if runtime.GOOS == "linux" {
		link(t, fmt.Sprint("/proc/self/fd/", fd), "self")
		link(t, fmt.Sprint("/proc/thread-self/fd/", fd), "thread")
		names = append(names, "self", "thread")
	}
	want := ""
	for _, name := range names {
		err := errors.Join(Check(name), Write(name, []byte(name)), WritePrivate(name, []byte("!")), Remove(name))
		_, stillOpen := unix.Write(fd, []byte("\n"))
		_, stillLink := os.Readlink(name)
		if err := errors.Join(err, stillOpen, stillLink); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		want += name + "!\n"
	}
	if got, _ := os.ReadFile("log"); string(got) != want {
		t.Errorf("the log has %q, want %q", got, want)
	}
}

func TestDescriptorOfASocket(t *testing.T) {
	t.Chdir(t.TempDir())
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	journal := os.NewFile(uintptr(ends[1]), "journal")
	defer journal.Close()
	link(t, fmt.Sprint("/dev/fd/", ends[0]), "out")
	err = errors.Join(Check("out"), Write("out", []byte("report")), unix.Close(ends[0]))
	if got, _ := io.ReadAll(journal); err != nil || string(got) != "report" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestUnusableDescriptors(t *testing.T) {
	for kind, flags := range map[string]int{"read-only": unix.O_RDONLY, "not inherited": unix.O_WRONLY | unix.O_CLOEXEC} {
		openLog(t, flags)
		if Check("out") == nil {
			t.Errorf("a descriptor that is %s was accepted", kind)
		}
	}
	link(t, "/dev/fd/9999", "closed")
	if Check("closed") == nil || Write("closed", nil) == nil {
		t.Error("a closed descriptor was accepted")
	}
}

func TestOrdinaryLinksAreReplaced(t *testing.T) {
	openLog(t, unix.O_WRONLY)
	for name, target := range map[string]string{"1": "log", "dangling": "dev/fd/1", "loop": "loop"} {
		link(t, target, name)
		err := Write(name, []byte("new"))
		if _, notLink := os.Readlink(name); err != nil || notLink == nil {
			t.Errorf("the link to %s was not replaced: %v", target, err)
		}
	}
}

func TestRemoveSparesSpecialFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(unix.Mkfifo("pipe", 0o600), Write("file", nil), Remove("pipe"), Remove("file"))
	if left, _ := os.ReadDir("."); err != nil || len(left) != 1 || left[0].Name() != "pipe" {
		t.Errorf("the directory contains %v, %v", left, err)
	}
}
