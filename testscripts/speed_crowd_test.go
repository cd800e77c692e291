//go:build testall

package testscripts

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	golock "github.com/dlock/dlock/lock"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/tairtest"
)

// BenchmarkCrowd lets goroutines take turns at one lock, and prints figures for docs/development/performance.md. The aim is that 1,000
// keep 0.8 of the rate of 10. "make speed-crowd" runs it.
func BenchmarkCrowd(b *testing.B) {
	var rows strings.Builder
	measure := func(service string, start func(*testing.B) string) {
		b.Run(service, func(b *testing.B) {
			near := start(b)
			far, relays := throughRelays(b, near)
			rows.WriteString(crowdRows(b, service, near, far, relays...))
		})
	}
	for _, service := range backends {
		measure(service.name, func(b *testing.B) string { return service.start(b)(b.TempDir(), 1) })
	}
	measure("tair", func(b *testing.B) string { return "tair://" + tairtest.Start(b).Addr() })
	fmt.Printf("\n| service | distance, ms | 10 goroutines | 100 | 1,000 | ratio | a process waits, s |\n"+
		"| --- | --: | --: | --: | --: | --: | --: |\n%s\n", &rows)
}

// crowdRows measures a service at the URL near. If it has relays, it measures again at far, which leads through them.
func crowdRows(b *testing.B, service, near, far string, relays ...*relay.Relay) string {
	b.ReportMetric(0, "ns/op")
	rows := fmt.Sprintf("| %s | 0 | %s |\n", service, crowdColumns(b, near))
	if len(relays) == 0 {
		return rows
	}
	for _, r := range relays {
		r.Distance(distance)
	}
	return rows + fmt.Sprintf("| %s | %d | %s |\n", service, distance.Milliseconds(), crowdColumns(b, far))
}

// crowdColumns measures the turns per second of each crowd. Then dlock asks for the lock beside the largest one.
func crowdColumns(b *testing.B, url string) string {
	dlock := filepath.Join(binDir, "dlock")
	service, err := golock.Open(url)
	if err != nil {
		b.Fatal(err)
	}
	defer service.Close()
	var rates []float64
	var waited time.Duration
	measure := func(goroutines int) {
		name := "crowd-" + rand.Text()
		turns, stop := takeTurns(b, service, name, goroutines)
		defer stop()
		rates = append(rates, turnsPerSecond(b, turns))
		if goroutines == 1000 {
			waited = wrapper{dlock, "run", "-b", url, "--wait", "30s", name, "--"}.timeOrphan(b)
		}
	}
	for _, goroutines := range []int{10, 100, 1000} {
		measure(goroutines)
	}
	return fmt.Sprintf("%.0f | %.0f | %.0f | %.2f | %.2f", rates[0], rates[1], rates[2], rates[2]/rates[0], waited.Seconds())
}

// turnsPerSecond leaves out the first turns, which open the connections. It then measures at least five seconds and 50 turns.
func turnsPerSecond(b *testing.B, turns *atomic.Int64) float64 {
	await := func(n int64) int64 {
		backendtest.Eventually(b, "the next turns", func() bool { return turns.Load() >= n })
		return turns.Load()
	}
	first := await(8)
	began := time.Now()
	time.Sleep(5 * time.Second)
	last := await(max(first+50, turns.Load()+1))
	return float64(last-first) / time.Since(began).Seconds()
}

// timeOrphan runs a command in a process whose parent has ended. dlock refuses to wait for a lock that its parent holds.
func (w wrapper) timeOrphan(b *testing.B) time.Duration {
	orphan := append(wrapper{"sh", "-c", `(while kill -0 $$ 2>/dev/null; do :; done; exec "$@") &`, "sh"}, w...)
	began := time.Now()
	if out, err := orphan.command("echo", "ran").CombinedOutput(); string(out) != "ran\n" {
		b.Errorf("%v: %v: %s", w, err, out)
	}
	return time.Since(began)
}

// takeTurns starts goroutines that take and release a lock until stop is called.
func takeTurns(b *testing.B, service backend.Backend, name string, goroutines int) (turns *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	turns = new(atomic.Int64)
	var all sync.WaitGroup
	for range goroutines {
		all.Go(func() {
			for ctx.Err() == nil {
				err := golock.Do(ctx, service, name, golock.Options{}, func(context.Context, *golock.Lock) error {
					turns.Add(1)
					return nil
				})
				if err != nil && ctx.Err() == nil {
					b.Error(err)
					return
				}
			}
		})
	}
	return turns, func() {
		cancel()
		all.Wait()
	}
}

// BenchmarkJoinFileQueue compares the CPU time of a dlock that joins a queue of 1,000 with that in a queue of 10. The aim
// is at most 1.5 times. Behind a reader, the first waiter is a writer, and all others are readers.
func BenchmarkJoinFileQueue(b *testing.B) {
	dlock := installed(b, filepath.Join(binDir, "dlock"))
	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared} {
		b.Run(mode.String(), func(b *testing.B) {
			joining := func(waiters int) wrapper {
				return wrapper{dlock, "run", "-v", "-b", fileQueue(b, mode, waiters), "--" + mode.String(), "j", "--"}
			}
			short, long := joining(10), joining(1000)
			var inShort, inLong []time.Duration
			for b.Loop() {
				inShort = append(inShort, short.timeJoin(b))
				inLong = append(inLong, long.timeJoin(b))
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(inShort), "10-waiters-ms")
			b.ReportMetric(median(inLong), "1000-waiters-ms")
			b.ReportMetric(median(inLong)/median(inShort), "times")
		})
	}
}

// fileQueue returns the URL of a directory whose lock "j" has a holder and these waiters. They bypass package lock, so each
// has the files and the kernel locks of a process.
func fileQueue(b *testing.B, mode backend.Mode, waiters int) string {
	url := directory(b.TempDir(), 0)
	service, err := golock.Open(url)
	if err != nil {
		b.Fatal(err)
	}
	holder := backendtest.MustAcquire(b, service, backendtest.Request("j", mode))
	b.Cleanup(func() { backendtest.MustRelease(b, holder) })
	backendtest.Wait(b, service, backendtest.Request("j", backendtest.Exclusive))
	for range waiters - 1 {
		backendtest.Wait(b, service, backendtest.Request("j", mode))
	}
	return url
}

// timeJoin returns the CPU time of a dlock that joins a queue, waits until it has looked at the first waiter, and leaves.
func (w wrapper) timeJoin(b *testing.B) time.Duration {
	c := w.command("true")
	messages, err := c.StderrPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	for lines := bufio.NewScanner(messages); !strings.Contains(lines.Text(), "waiting"); {
		if !lines.Scan() {
			b.Fatalf("%v has ended without a wait", c)
		}
	}
	time.Sleep(120 * time.Millisecond)
	_ = c.Process.Signal(syscall.SIGTERM)
	_ = c.Wait()
	return c.ProcessState.UserTime() + c.ProcessState.SystemTime()
}
