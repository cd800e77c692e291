package background

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/proc"
	"github.com/dlock/dlock/testkit/backendtest"
)

// After "exec 2> >(tee log)", a killed script keeps its lock until tee has ended.
func TestPipeOfAnEndedScriptIsClosedAfterAMessage(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	s := &stderr{link: &Link{}, shared: w}
	_, _ = io.WriteString(s, "warning")
	go s.dropShared(s.isCurrent, time.Millisecond)
	_ = r.SetReadDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(r); err != nil || string(got) != "warning" {
		t.Errorf("read %q, %v", got, err)
	}
}

func TestGuessedUseOfStderr(t *testing.T) {
	for name, step := range map[string]string{"a new child": "cat; true", "another program": "exec cat"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := exec.Command("sh", "-c", "echo; read line; "+step)
			in, err1 := script.StdinPipe()
			out, err2 := script.StdoutPipe()
			log, err3 := os.Create(filepath.Join(t.TempDir(), "log"))
			if err := errors.Join(err1, err2, err3, script.Start()); err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			defer in.Close()
			_, _ = out.Read(make([]byte, 1))
			link, pipe := &Link{}, out.(*os.File)
			link.Process, _ = proc.Get(script.Process.Pid)
			inUse := link.guessUse()
			if inUse(pipe) || !inUse(log) {
				t.Error("for a script that may wait for the end of a pipe, only a file may stay open")
			}
			fmt.Fprintln(in)
			if proc.Listable() {
				backendtest.Eventually(t, "the pipe counts as in use", func() bool { return inUse(pipe) })
			}
			in.Close()
			if _ = script.Wait(); inUse(log) {
				t.Error("the file of an ended script stays open")
			}
		})
	}
}
