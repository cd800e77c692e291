package testscripts

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// wrapper is the command line of a program that runs a command under a lock.
type wrapper []string

func (w wrapper) command(args ...string) *exec.Cmd {
	return exec.Command(w[0], slices.Concat(w[1:], args)...)
}

func flockWrapper(b *testing.B) wrapper { return wrapper{"flock", filepath.Join(b.TempDir(), "lock")} }

// installed returns a copy of a program. The file that the linker wrote starts more slowly than an installed one.
func installed(b *testing.B, program string) string {
	path := filepath.Join(b.TempDir(), filepath.Base(program))
	if out, err := exec.Command("cp", program, path).CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	return path
}

// median returns the median in milliseconds.
func median(list []time.Duration) float64 {
	return slices.Sorted(slices.Values(list))[len(list)/2].Seconds() * 1000
}

// timeRun runs true under a free lock.
func (w wrapper) timeRun(b *testing.B) time.Duration {
	c := w.command("true")
	c.Stderr = os.Stderr
	began := time.Now()
	if err := c.Run(); err != nil {
		b.Fatalf("%v: %v", c, err)
	}
	return time.Since(began)
}

// timeHandOver passes the lock from a holder to one waiter. It returns the times until the first command starts, from
// its end to the start of the second command, and from the end of that to the exit of its program.
func (w wrapper) timeHandOver(b *testing.B, extra time.Duration) (take, handOver, release time.Duration) {
	fifo := filepath.Join(b.TempDir(), "end") // not every rival passes its standard input on
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		b.Fatal(err)
	}
	began := time.Now()
	holder := w.startTimed(b, fifo)
	take = holder.next().Sub(began)
	waiter := w.startTimed(b, os.DevNull)
	time.Sleep(2*take + extra) // the rivals do not say when they have joined the queue
	if err := os.WriteFile(fifo, nil, 0); err != nil {
		b.Fatal(err)
	}
	ended := holder.next()
	if handOver = waiter.next().Sub(ended); handOver < 0 {
		b.Fatalf("%v: the waiter ran beside the holder", w)
	}
	ended = waiter.next()
	waiter.wait()
	release = time.Since(ended)
	holder.wait()
	return take, handOver, release
}

// timedCommand prints the time when it starts and when it ends.
type timedCommand struct {
	b     *testing.B
	cmd   *exec.Cmd
	lines *bufio.Scanner
}

// startTimed starts a command that ends when it has read the file.
func (w wrapper) startTimed(b *testing.B, file string) timedCommand {
	c := w.command("bash", "-c", `echo ${EPOCHREALTIME/[.,]}; read <"$0"; echo ${EPOCHREALTIME/[.,]}`, file)
	c.Stderr = os.Stderr
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Process.Signal(syscall.SIGTERM) }) // it has ended, unless the benchmark failed
	return timedCommand{b, c, bufio.NewScanner(out)}
}

func (c timedCommand) next() time.Time {
	c.lines.Scan()
	micros, err := strconv.ParseInt(c.lines.Text(), 10, 64)
	if err != nil {
		c.b.Fatalf("%v: %v", c.cmd, err)
	}
	return time.UnixMicro(micros)
}

// wait returns when the program has exited. It first reads the output to its end, because an early cmd.Wait would block
// the thread that polls the network, and so delay the relays by 10 ms or more.
func (c timedCommand) wait() {
	for c.lines.Scan() {
	}
	if err := c.cmd.Wait(); err != nil {
		c.b.Fatalf("%v: %v", c.cmd, err)
	}
}
