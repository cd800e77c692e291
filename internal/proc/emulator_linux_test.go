//go:build !portable

package proc

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// processDir imitates the directory about a process in /proc.
func processDir(t *testing.T, executable string, args ...string) string {
	t.Helper()
	dir := t.TempDir() + "/"
	commandLine := []byte(strings.Join(args, "\x00") + "\x00")
	if err := errors.Join(os.Symlink(executable, dir+"exe"), os.WriteFile(dir+"cmdline", commandLine, 0o600)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestFindEmulator(t *testing.T) {
	const program, qemu = "/usr/bin/dlock", "/usr/bin/qemu-x86_64"
	own := []string{"dlock", "run", "job"}
	imitated := processDir(t, program, own...)
	for name, c := range map[string]struct{ kernel, want string }{
		"no emulator":                 {processDir(t, program, own...), ""},
		"a program that was upgraded": {processDir(t, program+" (deleted)", own...), ""},
		"hidden files":                {t.TempDir() + "/", ""},
		"QEMU":                        {processDir(t, qemu, qemu, program, "dlock", "run", "job"), qemu},
		"an unknown command line":     {processDir(t, qemu, qemu, "-cpu", "max", program, "run", "job"), ""},
	} {
		if got := findEmulator(imitated, c.kernel, own); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A shell that runs a script has the same command line as an emulator that runs a program.
func TestEmulatedProcessShowsItsOwnProgram(t *testing.T) {
	program := filepath.Join(t.TempDir(), "dlock")
	emulated := exec.Command("sh", program, "lock-guard")
	in, err1 := emulated.StdinPipe()
	out, err2 := emulated.StdoutPipe()
	if err := errors.Join(err1, err2, os.WriteFile(program, []byte("echo; read line\n"), 0o600), emulated.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = in.Close(), emulated.Wait() }()
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	pid := emulated.Process.Pid
	shell := Executable(pid)
	if got := Arguments(pid); !slices.Equal(got, emulated.Args) || shell == program {
		t.Errorf("without an emulator: program %q, arguments %q", shell, got)
	}

	defer func(real func() string) { emulator = real }(emulator)
	emulator = func() string { return shell }
	if got := Arguments(pid); !slices.Equal(got, []string{"lock-guard"}) || Executable(pid) != program {
		t.Errorf("under the emulator: program %q, arguments %q", Executable(pid), got)
	}
	if got := Arguments(os.Getpid()); !slices.Equal(got, os.Args) {
		t.Errorf("a native process has the arguments %q", got)
	}
}
