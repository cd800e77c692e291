package testscripts

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// pressCtrlC interrupts c's process group once something prints a line to descriptor 3, and waits until all processes that
// have that descriptor are gone. It returns what c has printed by its own end. Stragglers should end with descriptor 4.
func pressCtrlC(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	pipe := func() (r, w *os.File) {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close(); w.Close() })
		return r, w
	}
	watched, inherited := pipe()
	endless, _ := pipe()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	c.Stdout, c.Stderr = output, output
	c.ExtraFiles = []*os.File{inherited, endless}
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGINT) // if the tests run as a background job, c would ignore it too
	defer signal.Stop(caught)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	printed := make(chan string, 1)
	go func() {
		_ = c.Wait()
		text, _ := os.ReadFile(output.Name())
		printed <- string(text)
	}()
	inherited.Close()
	_ = watched.SetDeadline(time.Now().Add(patience))
	if _, err := bufio.NewReader(watched).ReadString('\n'); err != nil {
		t.Fatalf("it didn't start: %v", err)
	}
	_ = syscall.Kill(-c.Process.Pid, syscall.SIGINT)
	if _, err := io.ReadAll(watched); err != nil {
		t.Fatalf("processes are left after Ctrl-C: %v", err)
	}
	return <-printed
}

const playsSuite = "TEST_PLAYS_SUITE"

func init() {
	if os.Getenv(playsSuite) == "" {
		return
	}
	leaveTerminal()
	// It waits with a builtin: dash blocks signals while it forks, so a child could miss the signal for its group.
	fmt.Println(exec.Command("sh", "-c", "trap '' INT; echo >&3; read -r _ <&4").Run())
	os.Exit(0)
}

func TestCtrlCEndsTheseTests(t *testing.T) {
	c := exec.Command("sh", "-c", `"$0"; exit`, os.Args[0]) // as under go test, it doesn't lead its process group
	c.Env = append(os.Environ(), playsSuite+"=1")
	pressCtrlC(t, c)
}

func TestInterruptedTorturePrintsItsFailures(t *testing.T) {
	torture, err := os.ReadFile("../tools/torture")
	if err != nil {
		t.Fatal(err)
	}
	tools := filepath.Join(t.TempDir(), "tools")
	if err := os.Mkdir(tools, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, script := range map[string]string{
		"torture":       string(torture),
		"prepare-tests": "#!/bin/sh\n",
		"go":            "#!/bin/sh\necho 'seed 42: overlap'; echo >&3; read -r _ <&4\n",
	} {
		if err := os.WriteFile(filepath.Join(tools, name), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c := exec.Command(filepath.Join(tools, "torture"), "exclusion")
	c.Env = []string{"PATH=" + tools + ":" + os.Getenv("PATH")}
	if out := pressCtrlC(t, c); !strings.Contains(out, "seed 42: overlap") || c.ProcessState.Success() {
		t.Errorf("%v, with the output %q", c.ProcessState, out)
	}
}
