//go:build testall

package testscripts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/testkit/backendtest"
)

// compareTimes reports the median time of a task on files, in turns with the dlock of -against. prepare gets a dlock
// with a directory of its own, and returns a function that does the task once.
func compareTimes(b *testing.B, unit string, prepare func(dlock wrapper, dir string) func() time.Duration) {
	programs := map[string]string{unit: filepath.Join(binDir, "dlock")}
	if *speedAgainst != "" {
		programs["other-"+unit] = *speedAgainst
	}
	tasks, costs := map[string]func() time.Duration{}, map[string][]time.Duration{}
	for unit, program := range programs {
		dir := b.TempDir()
		tasks[unit] = prepare(wrapper{installed(b, program), "-b", "file://" + dir}, dir)
	}
	for b.Loop() {
		for unit, task := range tasks {
			costs[unit] = append(costs[unit], task())
		}
	}
	b.ReportMetric(0, "ns/op")
	for unit, list := range costs {
		b.ReportMetric(median(list), unit)
	}
}

// cpuTime runs the program, and returns the CPU time of it and the children that it has waited for.
func (w wrapper) cpuTime(b *testing.B, args ...string) time.Duration {
	c := w.command(args...)
	if out, err := c.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	return c.ProcessState.UserTime() + c.ProcessState.SystemTime()
}

// cpuTimeSoFar returns the CPU time of running processes.
func cpuTimeSoFar(b *testing.B, jobs []idleJob) (sum time.Duration) {
	for _, job := range jobs {
		var used unix.Timespec
		if err := unix.ClockGettime(int32(^job.Pid<<3|2), &used); err != nil { // the clock that clock_getcpuclockid(3) returns
			b.Fatal(err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum
}

// lockUnrelatedFiles fills the kernel's list of locks.
func lockUnrelatedFiles(b *testing.B, n int) {
	dir := b.TempDir()
	for i := range n {
		f, err := os.Create(filepath.Join(dir, fmt.Sprint(i)))
		if err == nil {
			b.Cleanup(func() { f.Close() })
			err = unix.Flock(int(f.Fd()), unix.LOCK_EX)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

// usedNames returns the names of n free locks that have had a run.
func usedNames(b *testing.B, dir string, n int) (names []string) {
	service := file.New(file.Options{Dir: dir})
	for i := range n {
		names = append(names, fmt.Sprint("gpu", i))
		backendtest.MustRelease(b, backendtest.MustAcquire(b, service, backendtest.Request(names[i], backendtest.Exclusive)))
	}
	return names
}

// BenchmarkFileCostHolders measures what a short job costs itself and the other holders of its lock.
func BenchmarkFileCostHolders(b *testing.B) {
	for _, n := range []int{0, 10, 100} {
		b.Run(fmt.Sprint("holders=", n), func(b *testing.B) {
			compareTimes(b, "cpu-ms", func(dlock wrapper, _ string) func() time.Duration {
				run := slices.Concat(dlock, wrapper{"run", "--shared", "j", "--"})
				var holders []idleJob
				for range n {
					holder := run.startIdle(b)
					holder.await(b, idleJobRuns)
					holders = append(holders, holder)
				}
				time.Sleep(3 * time.Second) // for the work that follows a start
				return func() time.Duration {
					before := cpuTimeSoFar(b, holders)
					own := run.cpuTime(b, "true")
					return own + cpuTimeAtRest(b, holders) - before
				}
			})
		})
	}
}

// cpuTimeAtRest is cpuTimeSoFar once the processes have done their work.
func cpuTimeAtRest(b *testing.B, jobs []idleJob) time.Duration {
	for before := cpuTimeSoFar(b, jobs); ; {
		time.Sleep(50 * time.Millisecond)
		now := cpuTimeSoFar(b, jobs)
		if now-before < 5*time.Millisecond {
			return now
		}
		before = now
	}
}

// BenchmarkFileCostPool measures a run with a pool of 256 free members.
func BenchmarkFileCostPool(b *testing.B) {
	for _, n := range []int{0, 2000} {
		b.Run(fmt.Sprint("unrelated=", n), func(b *testing.B) {
			lockUnrelatedFiles(b, n)
			compareTimes(b, "cpu-ms", func(dlock wrapper, dir string) func() time.Duration {
				members := strings.Join(usedNames(b, dir, 256), ",")
				return func() time.Duration { return dlock.cpuTime(b, "run", "--pool", members, "j", "--", "true") }
			})
		})
	}
}

// BenchmarkFileCostForget measures dlock forget for 1,000 locks.
func BenchmarkFileCostForget(b *testing.B) {
	for _, n := range []int{0, 2000} {
		b.Run(fmt.Sprint("unrelated=", n), func(b *testing.B) {
			lockUnrelatedFiles(b, n)
			compareTimes(b, "cpu-ms", func(dlock wrapper, dir string) func() time.Duration {
				return func() time.Duration {
					return dlock.cpuTime(b, append([]string{"forget"}, usedNames(b, dir, 1000)...)...)
				}
			})
		})
	}
}
