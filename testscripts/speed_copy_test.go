//go:build testall

package testscripts

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
)

var copiedJobs = flag.Int("copied-jobs", 3000, "number of jobs in BenchmarkCopy")

const copyDistance = 50 * time.Millisecond

// BenchmarkCopy copies many jobs to a distant service and back, and prints figures for docs/development/performance.md.
func BenchmarkCopy(b *testing.B) {
	source := directoryWithJobs(b, *copiedJobs)
	var table strings.Builder
	for _, service := range backends {
		if service.name == "pgbouncer" { // it gets the same statements as PostgreSQL
			continue
		}
		b.Run(service.name, func(b *testing.B) {
			url, relays := throughRelays(b, service.start(b)(b.TempDir(), 1))
			for _, r := range relays {
				r.Distance(copyDistance)
			}
			there, kibibytes := timeCopy(b, source, url)
			back, _ := timeCopy(b, url, directory(b.TempDir(), 0))
			fmt.Fprintf(&table, "| %s | %.1f | %.1f | %.0f |\n", service.name, there, back, kibibytes*1024/1e6)
			b.ReportMetric(0, "ns/op")
		})
	}
	fmt.Printf("\n| service | to it, s | from it, s | memory, MB |\n| --- | --: | --: | --: |\n%s\n", &table)
}

// directoryWithJobs returns the URL of file locks in which n daily jobs have run.
func directoryWithJobs(t testing.TB, n int) string {
	url := directory(t.TempDir(), 0)
	if out, err := exec.Command("dlock", "run", "-b", url, "--cron=@daily", "job-0", "true").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	files, err := services.Find(url)(url, backend.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	store := files.(backend.PeriodStore)
	first, err := store.LoadPeriod(t.Context(), "job-0")
	for i := 1; i < n && err == nil; i++ {
		_, err = store.SwapPeriod(t.Context(), fmt.Sprint("job-", i), backend.PeriodRecord{}, first.Text, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return url
}

func timeCopy(b *testing.B, from, to string) (seconds, kibibytes float64) {
	usage := filepath.Join(b.TempDir(), "usage")
	out, err := exec.Command("/usr/bin/time", "-f", "%e %M", "-o", usage, "dlock", "copy", "-v", "-b", from, to).CombinedOutput()
	if err != nil || !strings.Contains(string(out), fmt.Sprintf(": %d (job-0, ", *copiedJobs)) {
		b.Fatalf("%v\n%s", err, out)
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
