//go:build linux

package runner

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// lendSocket sends our end of the guard's socket to the test, see borrowSocket.
func lendSocket(g *Guard) {
	if err := g.Await(); err != nil {
		panic(err)
	}
	if err := unix.Sendmsg(unix.Stdin, []byte("\n"), unix.UnixRights(g.socket), nil, 0); err != nil {
		panic(err)
	}
}

// borrowSocket keeps the socket of a run with -lend-socket open until the result is closed, as a child does that hangs in
// exec. The socket simply stays in a message that nobody reads.
func (r *run) borrowSocket() *os.File {
	ours, theirs, err := socketPair()
	if err != nil {
		r.t.Fatal(err)
	}
	inbox, stdin := os.NewFile(uintptr(ours), "inbox"), os.NewFile(uintptr(theirs), "stdin")
	r.t.Cleanup(func() {
		inbox.Close()
		stdin.Close()
	})
	r.Stdin = stdin
	return inbox
}

// receiveSocket takes the socket out of the result of borrowSocket.
func receiveSocket(t *testing.T, inbox *os.File) int {
	t.Helper()
	rights := make([]byte, unix.CmsgSpace(4))
	_, size, _, _, err := unix.Recvmsg(int(inbox.Fd()), make([]byte, 1), rights, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	messages, _ := unix.ParseSocketControlMessage(rights[:size])
	if len(messages) == 0 {
		t.Fatalf("the run has lent no socket: %v", err)
	}
	fds, _ := unix.ParseUnixRights(&messages[0])
	t.Cleanup(func() { unix.Close(fds[0]) })
	return fds[0]
}

func TestGuardKillsWhileItsSocketStaysOpen(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-lend-socket -kill-in 1h", "sh", "-c", "setsid sleep 301 & "+tree)
	socket := r.borrowSocket()
	r.begin()
	r.has(append([]string{"sleep 301"}, treeParts...)...)
	_ = r.Process.Kill()
	r.gone()
	if r.lockable() {
		t.Error("the guard has ended before its socket was closed")
	}
	socket.Close()
	eventually(t, "the lock", r.lockable)
}

// dieBeforePID exits when the guard has its first orders, which don't name the command's PID yet.
func dieBeforePID(spec Spec) {
	first := orders{parent: os.Getpid(), mark: spec.Mark, since: proc.Now(), limits: limits{kill: in(time.Hour)}}
	if err := errors.Join(spec.Guard.awaitReady(0), spec.Guard.command(first, spec.KeepOpen)); err != nil {
		panic(err)
	}
	os.Exit(1)
}

// A command that hangs in exec only gets its mark when it has loaded, which may be long after the guard's first search.
func TestGuardKeepsSearchingForALateCommand(t *testing.T) {
	t.Parallel()
	r := newRun(t, "-lend-socket -die-before-pid", "true")
	r.borrowSocket()
	r.launch()
	r.ended()
	for range 2 { // the first one may still meet the first search
		late := exec.Command("sh", "-c", `(sleep 0.5; DLOCK_HELD=$0 exec sleep 300) &`, r.mark)
		late.Env = append(os.Environ(), r.tag)
		late.WaitDelay = patience
		if _, err := late.Output(); err != nil { // the output ends when sleep does
			t.Fatalf("the guard didn't kill the command: %v", err)
		}
	}
}
