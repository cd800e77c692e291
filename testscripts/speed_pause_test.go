//go:build testall

package testscripts

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var pausedJobs = flag.Int("paused-jobs", 100, "number of jobs in BenchmarkPause")

// BenchmarkPause pauses, extends, silences and resumes many idle jobs from a distant host, also with the dlock of -against. It prints
// figures for docs/development/performance.md. "make speed-pause" runs it.
func BenchmarkPause(b *testing.B) {
	source := directoryWithJobs(b, *pausedJobs)
	var names []string
	for i := range *pausedJobs {
		names = append(names, fmt.Sprint("job-", i))
	}
	programs := [][2]string{{"dlock", filepath.Join(binDir, "dlock")}}
	if *speedAgainst != "" {
		programs = append(programs, [2]string{"other dlock", *speedAgainst})
	}
	var table strings.Builder
	for _, service := range backends {
		b.Run(service.name, func(b *testing.B) {
			place := service.start(b)
			for i, program := range programs {
				near := place(b.TempDir(), i+1)
				timeCommand(b, "dlock", "copy", "-b", source, near)
				url, relays := throughRelays(b, near)
				for _, r := range relays {
					r.Distance(copyDistance)
				}
				fmt.Fprintf(&table, "| %s | %s |", service.name, program[0])
				for _, command := range []string{"pause --for 1h", "pause --for 2h", "silence --for 1h", "resume"} {
					fmt.Fprintf(&table, " %.1f |", timeCommand(b, program[1], slices.Concat(strings.Fields(command), []string{"-b", url}, names)...).Seconds())
				}
				table.WriteString("\n")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
	fmt.Printf("\n| service | program | pause, s | extend, s | silence, s | resume, s |\n| --- | --- | --: | --: | --: | --: |\n%s\n", &table)
}

func timeCommand(b *testing.B, program string, args ...string) time.Duration {
	began := time.Now()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		b.Fatalf("%s %s: %v\n%s", program, args[0], err, out)
	}
	return time.Since(began)
}
