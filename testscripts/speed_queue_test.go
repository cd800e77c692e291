//go:build testall

package testscripts

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
)

// compare measures dlock and its peer in turns.
func compare(b *testing.B, dlock, peer func() []time.Duration) {
	var ours, theirs []time.Duration
	for b.Loop() {
		ours, theirs = append(ours, dlock()...), append(theirs, peer()...)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(ours), "dlock-ms")
	b.ReportMetric(median(theirs), "peer-ms")
	b.ReportMetric(median(ours)/median(theirs), "times")
}

// BenchmarkQueue compares the hand-over in a long queue with that of flock(1). "make speed-queue" runs it.
func BenchmarkQueue(b *testing.B) {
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
