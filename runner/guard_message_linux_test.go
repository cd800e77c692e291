//go:build !portable

package runner

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// On a busy machine, the guard may kill the script before its other thread has written anything.
func TestMessageOutlivesTheScript(t *testing.T) {
	t.Parallel()
	const message = "the reason\n"
	for name, open := range map[string]func(*testing.T) (r, w *os.File, err error){
		"pipe": func(*testing.T) (r, w *os.File, err error) { return os.Pipe() },
		"file": func(t *testing.T) (r, w *os.File, err error) {
			path := filepath.Join(t.TempDir(), "log")
			w, _ = os.Create(path)
			r, err = os.Open(path)
			return r, w, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, w, err := open(t)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			script := exec.Command("sleep", "300")
			script.Stderr = w
			if err := script.Start(); err != nil {
				t.Fatal(err)
			}
			w.Close()
			write := prepareStderr(script.Process.Pid, []byte(message))
			_ = script.Process.Kill()
			_ = script.Wait()
			write()
			if got, _ := io.ReadAll(r); string(got) != message {
				t.Errorf("standard error has %q", got)
			}
		})
	}
}

func TestLateMessageKeepsNoLock(t *testing.T) {
	t.Parallel()
	stderr, other, err := socketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(stderr)
	defer unix.Close(other)
	lock, observer, err := socketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(observer)

	w := guardProcess{files: []int{stderr, lock}, explained: make(chan struct{})}
	defer close(w.explained)
	go w.awaitMessage()
	eventually(t, "the guard to close the lock", func() bool { return readable(observer, 0) })
}
