package proc

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// shellCalled starts a shell with this command line in dir, and returns once it has printed a line.
func shellCalled(t *testing.T, executable, dir string, args ...string) int {
	t.Helper()
	c := &exec.Cmd{Path: executable, Args: args, Dir: dir}
	in, err := c.StdinPipe()
	check(t, err)
	out, err := c.StdoutPipe()
	check(t, err)
	check(t, c.Start())
	t.Cleanup(func() { _, _ = in.Close(), c.Wait() })
	_, err = fmt.Fprintln(in, "echo") // for a shell without a script
	check(t, err)
	_, err = bufio.NewReader(out).ReadString('\n')
	check(t, err)
	return c.Process.Pid
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func bash(t *testing.T) string {
	path, err := exec.LookPath("bash")
	check(t, err)
	return path
}

func TestNameHidesTitles(t *testing.T) {
	for _, args := range [][]string{
		{"npm run sync --token s3cret"}, {"worker-s3cret"}, {"s3cret"}, {"/srv/s3cret/worker"}, {"s3cret/../../../../../../bin/sh"},
		{"redis://:s3cret@db"}, {"KEY=s3cret"}, {"s3cret: idle"},
	} {
		pid := shellCalled(t, bash(t), t.TempDir(), args...)
		if Name(pid) != "bash" || ExecutableName(pid) != "bash" || !strings.Contains(Title(pid), "s3cret") {
			t.Errorf("%q: name %q, executable %q, title %q", args, Name(pid), ExecutableName(pid), Title(pid))
		}
	}
}

func TestNameKeepsFilesThatExist(t *testing.T) {
	const wait = "echo; read line; read line\n"
	dir := t.TempDir()
	check(t, os.Mkdir(filepath.Join(dir, "My Jobs"), 0o700))
	for name, text := range map[string]string{"My Jobs/job.sh": wait, "moves.sh": "cd /; " + wait, "s3cret": "rm s3cret; " + wait} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	wants := map[string][]string{
		"/bin/sh -c":                    {"/bin/sh", "-c", wait + "# s3cret"},
		"bash":                          {"bash", "s3cret"}, // a title can look like a script that doesn't exist
		"sh " + dir + "/My Jobs/job.sh": {"sh", "-e", dir + "/My Jobs/job.sh", "s3cret"},
	}
	if Subreapers { // other systems show neither the directory nor the open files
		wants["bash ./My Jobs/job.sh"] = []string{"bash", "./My Jobs/job.sh"}
		wants["bash ./moves.sh"] = []string{"bash", "./moves.sh"}
	}
	for want, args := range wants {
		if got := Name(shellCalled(t, bash(t), dir, args...)); got != want {
			t.Errorf("%q: %q, want %q", args, got, want)
		}
	}
}

func TestNameWithoutAnExecutableFile(t *testing.T) {
	program, err := os.ReadFile(bash(t))
	check(t, err)
	deleted := filepath.Join(t.TempDir(), "upgraded")
	check(t, os.WriteFile(deleted, program, 0o700))
	pid := shellCalled(t, deleted, "/", "worker-s3cret")
	check(t, os.Remove(deleted))
	if got := Name(pid); got != "upgraded" {
		t.Errorf("deleted: %q", got)
	}

	fd, err := unix.MemfdCreate("s3cret", 0)
	check(t, err)
	memory := os.NewFile(uintptr(fd), "")
	defer memory.Close()
	_, err = memory.Write(program)
	check(t, err)
	if got := Name(shellCalled(t, fmt.Sprint("/proc/self/fd/", fd), "/", "worker-s3cret")); got != "" {
		t.Errorf("in memory: %q", got)
	}
}
