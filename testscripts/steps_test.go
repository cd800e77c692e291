//go:build linux || darwin

package testscripts

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/dlock/dlock/internal/proc"
)

// "make test-macos" runs these tests on a Mac, so their scripts use only POSIX tools and bash.

// stepScript writes its PID to the file that it is given, and works until it gets SIGKILL.
const stepScript = `trap '' TERM HUP; echo $$ >"$1.new"; mv "$1.new" "$1"; exec sleep 300`

// hiddenStep has no environment, as macOS shows it for Apple's programs.
const hiddenStep = "env -i /bin/sh step.sh step"

// newStepTerminal returns a terminal with the files step.sh and job.sh. The job writes the PID of its parent to a file.
func newStepTerminal(t *testing.T, job string) *terminal {
	term := newTerminal(t)
	for name, text := range map[string]string{"step.sh": stepScript, "job.sh": "echo $PPID >parent\n" + job + "\nexit\n"} {
		if err := os.WriteFile(filepath.Join(term.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return term
}

// process waits for the process whose PID appears in a file, and kills it at the end of the test.
func (term *terminal) process(file string) proc.Process {
	term.t.Helper()
	term.until(file+" exists", term.exists(file))
	pid, _ := strconv.Atoi(strings.TrimSpace(read(term.t, filepath.Join(term.dir, file))))
	p, err := proc.Get(pid)
	if err != nil {
		term.t.Fatal(err)
	}
	term.t.Cleanup(func() {
		if stillRuns(p) {
			_ = syscall.Kill(p.PID, syscall.SIGKILL)
		}
	})
	return p
}

func stillRuns(p proc.Process) bool {
	now, err := proc.Get(p.PID)
	return err == nil && now.Start == p.Start && !now.Zombie
}

// elsewhere runs a command outside the terminal, with the same locks.
func (term *terminal) elsewhere(command string) { paste(term.t, term.dir, term.dir, command) }

func (term *terminal) mustBeGoneForTheNextJob(step proc.Process) {
	term.t.Helper()
	term.elsewhere("dlock run --wait 1m j true")
	if stillRuns(step) {
		term.t.Errorf("the next job ran beside the step; the screen: %q", term.text())
	}
}

func TestStepsEndBeforeTheNextJob(t *testing.T) {
	t.Parallel()
	stops := map[string]string{
		"release --force": "dlock release --force --yes j",
		"SIGTERM":         "kill $(cat parent)",
		"SIGKILL":         "kill -9 $(cat parent)",
	}
	for name, job := range map[string]string{
		"a step":           hiddenStep,
		"an orphan":        "(" + hiddenStep + " &); sleep 300",
		"a background job": hiddenStep + " &",
		"another group":    "bash -c 'set -m; " + hiddenStep + " & set +m; wait'",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			together(t, stops, func(t *testing.T, stop string) {
				term := newStepTerminal(t, job)
				term.typed("dlock run --grace 0.2 j sh job.sh\n")
				step := term.process("step")
				term.elsewhere(stop)
				term.mustBeGoneForTheNextJob(step)
			})
		})
	}
}

// The script around dlock shares its process group, and so do the other steps of that script.
func TestStepsOfTheCallerAreSpared(t *testing.T) {
	t.Parallel()
	together(t, map[string]string{"SIGTERM": "kill", "SIGKILL": "kill -9"}, func(t *testing.T, kill string) {
		term := newStepTerminal(t, hiddenStep)
		term.typed("sh -c 'dlock run --grace 0.2 j sh job.sh | { until [ -e step ]; do sleep 0.05; done; env -i /bin/sh step.sh stranger; }'\n")
		step, stranger := term.process("step"), term.process("stranger")
		term.elsewhere(kill + " $(cat parent)")
		term.mustBeGoneForTheNextJob(step)
		if !stillRuns(stranger) {
			t.Error("dlock has stopped a step of its caller")
		}
	})
}

func TestStepsRecognizeTheLockOfTheirJob(t *testing.T) {
	t.Parallel()
	term := newStepTerminal(t, `dlock run --reentrant j echo shared; dlock run j true; echo "code $?"`)
	term.typed("dlock run j sh job.sh\n")
	term.await("shared", "code 64", prompt)
}

func TestStepsOfAScriptThatLocksItself(t *testing.T) {
	t.Parallel()
	const acquire = "dlock acquire --grace 0.2 --pid $$ j"
	t.Run("are stopped with a message", func(t *testing.T) {
		term := newStepTerminal(t, acquire+" >/dev/null; "+hiddenStep)
		term.typed("sh job.sh 2>&1 | cat\n")
		step := term.process("step")
		term.elsewhere("dlock release --force --yes j")
		term.await("dlock: ")
		term.mustBeGoneForTheNextJob(step)
	})
	t.Run("keep no lock in the background", func(t *testing.T) {
		term := newStepTerminal(t, "errors=$("+acquire+" 2>&1 >/dev/null); "+hiddenStep+" & sleep 0.3")
		term.typed("sh job.sh\n")
		step := term.process("step")
		term.elsewhere("dlock run --wait 1m j true")
		if !stillRuns(step) {
			t.Error("the background job was stopped")
		}
	})
}
