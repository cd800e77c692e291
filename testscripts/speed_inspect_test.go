//go:build testall

package testscripts

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/testkit/backendtest"
)

var inspectedNames = flag.Int("names", 10000, "number of locks in BenchmarkInspect")

// BenchmarkInspect lists many locks for Prometheus, and prints figures for docs/development/performance.md.
// "make speed-inspect" runs it.
func BenchmarkInspect(b *testing.B) {
	var table strings.Builder
	for _, service := range backends {
		if service.name == "pgbouncer" { // it gets the same statements as PostgreSQL
			continue
		}
		b.Run(service.name, func(b *testing.B) {
			url := service.start(b)(b.TempDir(), 1)
			leaveLastRuns(b, url, *inspectedNames)
			seconds, kibibytes := timeInspect(b, url)
			counted, relays := throughRelays(b, url)
			var requests int64
			if len(relays) > 0 {
				timeInspect(b, counted)
				requests = relays[0].Requests()
			}
			fmt.Fprintf(&table, "| %s | %d | %.1f | %d | %.0f | %.2f |\n", service.name, *inspectedNames, seconds, requests, kibibytes*1024/1e6, notifyRatio(b, url))
			b.ReportMetric(0, "ns/op")
		})
	}
	fmt.Printf("\n| service | names | time, s | requests per server | memory, MB | `--notify`, ratio |\n| --- | --: | --: | --: | --: | --: |\n%s\n", &table)
}

// notifyRatio runs the check with and without --notify in turns, and returns the median ratio of their times.
func notifyRatio(b *testing.B, url string) float64 {
	took := func(args ...string) float64 {
		began := time.Now()
		if out, err := exec.Command("dlock", append([]string{"-b", url, "--namespace=many"}, args...)...).CombinedOutput(); err != nil {
			b.Fatalf("%v: %v\n%s", args, err, out)
		}
		return time.Since(began).Seconds()
	}
	took("run", "--once-per=1d", "job-0", "true")
	ratios := make([]float64, 5)
	for i := range ratios {
		ratios[i] = took("inspect", "--check", "--notify=cat") / took("inspect", "--check")
	}
	slices.Sort(ratios)
	return ratios[len(ratios)/2]
}

// leaveLastRuns stores a finished run for each of n names.
func leaveLastRuns(b *testing.B, url string, n int) {
	const clients = 16
	var all sync.WaitGroup
	defer all.Wait()
	for first := range clients {
		client, err := services.Find(url)(url, backend.Settings{Namespace: "many", NamespaceSet: true})
		if err != nil {
			b.Fatal(err)
		}
		all.Go(func() {
			defer client.Close()
			for i := first; i < n && !b.Failed(); i += clients {
				h, err := client.Acquire(b.Context(), backendtest.Request(fmt.Sprint("job-", i), backendtest.Exclusive))
				if err == nil {
					err = h.Release(b.Context(), &backend.Result{Took: time.Second})
				}
				if err != nil {
					b.Error(err)
				}
			}
		})
	}
}

// timeInspect asks time(1), since the peak memory of a direct child includes that of this process.
func timeInspect(b *testing.B, url string) (seconds, kibibytes float64) {
	usage := filepath.Join(b.TempDir(), "usage")
	c := exec.Command("/usr/bin/time", "-f", "%e %M", "-o", usage, "dlock", "inspect", "-b", url, "--namespace=many", "--format=prometheus")
	c.Stderr = os.Stderr
	out, err := c.Output()
	if n := bytes.Count(out, []byte("\ndlock_lock_last_run_exit_code{")); err != nil || n != *inspectedNames {
		b.Fatalf("inspect lists %d of %d last runs: %v", n, *inspectedNames, err)
	}
	text, err := os.ReadFile(usage)
	if err == nil {
		_, err = fmt.Sscan(string(text), &seconds, &kibibytes)
	}
	if err != nil {
		b.Fatal(err)
	}
	return seconds, kibibytes
}
