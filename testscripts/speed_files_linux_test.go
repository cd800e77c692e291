//go:build testall

package testscripts

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// idleJob is a dlock run on files whose command prints a line and then sleeps.
type idleJob struct {
	*os.Process
	output *bufio.Scanner
}

func startIdleJob(b *testing.B, dir string, flags ...string) idleJob {
	return slices.Concat(wrapper{filepath.Join(binDir, "dlock"), "run", "-v", "-b", "file://" + dir}, flags, wrapper{"j", "--"}).startIdle(b)
}

func (w wrapper) startIdle(b *testing.B) idleJob {
	c := w.command("sh", "-c", "echo $((6 * 7)) runs; exec sleep 3600")
	out, err := c.StdoutPipe()
	if err == nil {
		c.Stderr = c.Stdout
		err = c.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _, _ = c.Process.Kill(), c.Wait() })
	return idleJob{c.Process, bufio.NewScanner(out)}
}

// idleJobRuns is the line of the command. Messages that quote the command do not contain it.
const idleJobRuns = "42 runs"

func (j idleJob) await(b *testing.B, text string) {
	for j.output.Scan() {
		if strings.Contains(j.output.Text(), text) {
			return
		}
	}
	b.Fatalf("the job has ended without %q", text)
}

// BenchmarkFilesCrash measures the time from kill -9 of a holder to the start of its waiter's command. The aim is 100 ms.
func BenchmarkFilesCrash(b *testing.B) {
	for _, mode := range []string{"exclusive", "slots=1"} {
		b.Run(mode, func(b *testing.B) {
			dir := b.TempDir()
			holder := startIdleJob(b, dir, "--"+mode)
			holder.await(b, idleJobRuns)
			var took []time.Duration
			for b.Loop() {
				waiter := startIdleJob(b, dir, "--"+mode)
				waiter.await(b, "waiting")
				time.Sleep(200 * time.Millisecond) // until the holder has a watch, which delays its end
				killed := time.Now()
				if err := holder.Kill(); err != nil {
					b.Fatal(err)
				}
				waiter.await(b, idleJobRuns)
				took = append(took, time.Since(killed))
				holder = waiter
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(took), "median-ms")
			b.ReportMetric(slices.Max(took).Seconds()*1000, "longest-ms")
		})
	}
}

// BenchmarkFilesIdle counts how often the threads of a holder and its guard wake up. The aim is 12 times per second.
func BenchmarkFilesIdle(b *testing.B) {
	holder := startIdleJob(b, b.TempDir())
	holder.await(b, idleJobRuns)
	time.Sleep(3 * time.Second) // for the work that follows a start
	pid := fmt.Sprint(holder.Pid)
	before := wakeUps(b, pid)
	for b.Loop() {
		time.Sleep(time.Second)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(wakeUps(b, pid)-before)/b.Elapsed().Seconds(), "wake-ups/s")
}

// wakeUps returns the voluntary context switches of a process and its descendants.
func wakeUps(b *testing.B, pid string) (sum int) {
	read := func(thread, name string) string {
		data, err := os.ReadFile(filepath.Join(thread, name))
		if err != nil {
			b.Fatal(err)
		}
		return string(data)
	}
	threads, _ := filepath.Glob("/proc/" + pid + "/task/*")
	for _, thread := range threads {
		_, count, _ := strings.Cut(read(thread, "status"), "\nvoluntary_ctxt_switches:")
		var n int
		if _, err := fmt.Sscan(count, &n); err != nil {
			b.Fatal(err)
		}
		sum += n
		for child := range strings.FieldsSeq(read(thread, "children")) {
			sum += wakeUps(b, child)
		}
	}
	return sum
}
