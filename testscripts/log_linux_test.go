//go:build testall

package testscripts

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// BenchmarkLog times a job with --log that writes nothing, and one that writes 1 GB, in turns with the dlock of -against.
func BenchmarkLog(b *testing.B) {
	for name, job := range map[string][]string{"silent": {"true"}, "loud": {"sh", "-c", printing(1e9)}} {
		b.Run(name, func(b *testing.B) {
			compareTimes(b, "ms", func(dlock wrapper, dir string) func() time.Duration {
				log := filepath.Join(b.TempDir(), "job.log")
				return func() time.Duration {
					defer os.Remove(log)
					c := dlock.command(append([]string{"run", "--log", log, "j", "--"}, job...)...)
					began := time.Now()
					if out, err := c.CombinedOutput(); err != nil || len(out) > 0 {
						b.Fatalf("%v\n%s", err, out)
					}
					return time.Since(began)
				}
			})
		})
	}
}

func printing(bytes int) string { return fmt.Sprint("yes a line of output | head -c ", bytes) }

// BenchmarkLogMemory reports the peak memory of dlock and its copier for a failed job that writes nothing, 10 MB or 1 GB.
func BenchmarkLogMemory(b *testing.B) {
	const noteCopier = `; awk '/VmHWM/ { print $2 }' /proc/$(pgrep -P $PPID -x lock-log)/status >copier; exit 3`
	for b.Loop() {
		for name, bytes := range map[string]int{"0B": 0, "10MB": 1e7, "1GB": 1e9} {
			dir := b.TempDir()
			c := dlock(dir, directory(dir, 0), "run", "--cron", "@yearly", "--log", "job.log", "j", "-c", printing(bytes)+noteCopier)
			c.Path, c.Args = "/usr/bin/time", append([]string{"time", "-q", "-f", "%M", "-o", "dlock"}, c.Args...)
			if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != 3 {
				b.Fatalf("%v\n%s", c.ProcessState, out)
			}
			for _, process := range []string{"dlock", "copier"} {
				text, _ := os.ReadFile(filepath.Join(dir, process))
				kib, err := strconv.ParseFloat(strings.TrimSpace(string(text)), 64)
				if err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(kib/1024, process+"-"+name+"-MiB")
			}
		}
	}
}
