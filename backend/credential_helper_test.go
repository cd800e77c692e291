package backend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/limited"
	"github.com/dlock/dlock/internal/workdir"
)

func TestLoginOutputIsLimited(t *testing.T) {
	if _, _, err := LoginOutput(t.Context(), nil, "yes"); !errors.Is(err, limited.ErrTooLarge) {
		t.Errorf("a helper with endless output: %v", err)
	}
}

func TestHelperOfAKeeperRunsInTheFormerDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := errors.Join(os.WriteFile("keys", []byte("new"), 0o600), os.Symlink("/bin/cat", "cat")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(workdir.Leave())
	if out, _, err := LoginOutput(t.Context(), nil, "./cat", "keys"); string(out) != "new" {
		t.Errorf("a relative helper has printed %q: %v", out, err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if out, _, err := LoginOutput(t.Context(), nil, "echo", "new"); string(out) != "new\n" {
		t.Errorf("without the directory, a helper has printed %q: %v", out, err)
	}
}

// TestLoginOutputLeavesNoProcess stops a program whose child has a FIFO open.
func TestLoginOutputLeavesNoProcess(t *testing.T) {
	defer func() { untilExit, exit = context.WithCancel(context.Background()) }()
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	SeparateLogins()
	go LoginOutput(t.Context(), append(os.Environ(), "FIFO="+fifo), "sh", "-c", `(echo $$; sleep 60) >"$FIFO" & wait`)
	child, err := os.Open(fifo)
	if err != nil {
		t.Fatal(err)
	}
	defer child.Close()
	var pid int
	if _, err := fmt.Fscanln(child, &pid); err != nil {
		t.Fatal(err)
	}
	if session, err := unix.Getsid(pid); session != pid {
		t.Errorf("the program is in session %d, want its own, %d: %v", session, pid, err)
	}
	StopLogins()
	if err := child.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(child); err != nil {
		t.Errorf("the child still runs: %v", err)
	}
}
