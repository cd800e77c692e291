package testscripts

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/backendtest"
	"github.com/dlock/dlock/backend/backendtest/redistest"
)

// The benchmarks in this file run dlock and another program in turns, and report the ratio of their median times. The
// times themselves depend too much on the machine. "make speed" runs them.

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

// compare measures dlock and its peer in turns.
func compare(b *testing.B, dlock, peer func() []time.Duration) {
	var ours, theirs []time.Duration
	for b.Loop() {
		ours, theirs = append(ours, dlock()...), append(theirs, peer()...)
	}
	median := func(list []time.Duration) float64 {
		slices.Sort(list)
		return list[len(list)/2].Seconds() * 1000
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(ours), "dlock-ms")
	b.ReportMetric(median(theirs), "peer-ms")
	b.ReportMetric(median(ours)/median(theirs), "times")
}

// BenchmarkStart runs true under a free lock.
func BenchmarkStart(b *testing.B) {
	dlock := installed(b, filepath.Join(binDir, "dlock"))
	for _, service := range backends {
		b.Run(service.name+"/flock", func(b *testing.B) {
			url := service.start(b)(b.TempDir(), 1)
			compare(b, runTrue(b, wrapper{dlock, "run", "-b", url, "x"}), runTrue(b, flockWrapper(b)))
		})
	}
	b.Run("redis/redislock", func(b *testing.B) {
		peer, err := buildPeers()
		if err != nil {
			b.Fatal(err)
		}
		server := redistest.Start(b)
		compare(b, runTrue(b, wrapper{dlock, "run", "-b", server.URL(), "x"}),
			runTrue(b, wrapper{installed(b, peer), "redislock", server.Addr(), "y", "run"}))
	})
}

func runTrue(b *testing.B, w wrapper) func() []time.Duration {
	return func() []time.Duration {
		c := w.command("true")
		c.Stderr = os.Stderr
		began := time.Now()
		if err := c.Run(); err != nil {
			b.Fatal(err)
		}
		return []time.Duration{time.Since(began)}
	}
}

// BenchmarkHandOver measures the time from the end of a command to the start of the next one.
func BenchmarkHandOver(b *testing.B) {
	dlock := installed(b, filepath.Join(binDir, "dlock"))
	for _, service := range backends {
		for _, waiters := range []int{10, 300} {
			b.Run(fmt.Sprintf("%s/waiters=%d", service.name, waiters), func(b *testing.B) {
				empty, rounds := service.start(b), 0
				compare(b, func() []time.Duration {
					rounds++
					return handOvers(b, wrapper{dlock, "run", "-v", "-b", empty(b.TempDir(), rounds), "x"}, waiters)
				}, func() []time.Duration { return handOvers(b, flockWrapper(b), waiters) })
			})
		}
	}
}

// handOvers lets processes wait for a lock, and measures the first ten hand-overs.
func handOvers(b *testing.B, w wrapper, waiters int) (took []time.Duration) {
	// Each command prints the microseconds at which it starts and ends. The first one waits for the end of its input.
	const section = `echo ${EPOCHREALTIME/[.,]}; read; sleep 0.2; echo ${EPOCHREALTIME/[.,]}`
	dir := b.TempDir()
	times, err := os.Create(filepath.Join(dir, "times"))
	if err != nil {
		b.Fatal(err)
	}
	defer times.Close()
	var input io.Closer
	for i := range 1 + waiters {
		c := w.command("bash", "-c", section)
		c.Stdout = times
		messages, err := c.StderrPipe()
		if i == 0 && err == nil {
			input, err = c.StdinPipe()
		}
		if err == nil {
			err = c.Start()
		}
		if err != nil {
			b.Fatal(err)
		}
		defer func() { _, _ = c.Process.Kill(), c.Wait() }()
		if i == 0 {
			awaitTimes(b, times.Name(), 1)
		} else if w[0] != "flock" { // flock says nothing, and needs much less time than the first command
			for lines := bufio.NewScanner(messages); !strings.Contains(lines.Text(), "waiting"); {
				if !lines.Scan() {
					b.Fatalf("waiter %d has ended", i)
				}
			}
		}
	}
	input.Close()
	const measured = 10
	time.Sleep(measured * 220 * time.Millisecond) // polling would disturb the hand-overs
	at := awaitTimes(b, times.Name(), 2*measured+2)
	for i := range measured {
		took = append(took, at[2*i+2]-at[2*i+1])
	}
	return took
}

// awaitTimes waits until a file contains n times in microseconds, and returns them.
func awaitTimes(b *testing.B, file string, n int) (list []time.Duration) {
	var words []string
	backendtest.Eventually(b, "the commands have run", func() bool {
		text, _ := os.ReadFile(file)
		words = strings.Fields(string(text))
		return len(words) >= n
	})
	for _, word := range words {
		d, err := time.ParseDuration(word + "us")
		if err != nil {
			b.Fatal(err)
		}
		list = append(list, d)
	}
	return list
}
