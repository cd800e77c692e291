//go:build testall

package testscripts

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
)

// TestPrometheusReadsTheMetrics lets Prometheus' own parser read what we write.
func TestPrometheusReadsTheMetrics(t *testing.T) {
	integration.Needs(t, "the parser of Prometheus")
	t.Parallel()
	names := []string{"plain", `back\slash`, `"quoted"`, `{a="b"} 1 # \n`, "日本 🔒", `ends in \`}
	address := "file://" + filepath.Join(t.TempDir(), "locks")
	b := open(t, address)
	for _, name := range names {
		backendtest.MustAcquire(t, b, backendtest.Detached(backendtest.Request(name, backendtest.Exclusive), time.Hour))
	}
	program := filepath.Join(binDir, "promtext")
	if err := integration.Build(program, "peers/promtext"); err != nil {
		t.Fatal(err)
	}
	text, err := exec.Command("dlock", append([]string{"-b", address, "inspect", "--format", "prometheus", "free"}, names...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	parse := exec.Command(program)
	parse.Stdin, parse.Stderr = bytes.NewReader(text), os.Stderr
	parsed, err := parse.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	var samples []struct {
		Metric string
		Labels map[string]string
		Value  float64
	}
	if err := json.Unmarshal(parsed, &samples); err != nil {
		t.Fatal(err)
	}
	held := map[string]float64{}
	count := map[string]int{}
	for _, s := range samples {
		count[s.Metric]++
		if s.Labels["service"] != address {
			t.Errorf("%+v: want the service %s", s, address)
		}
		if s.Metric == "dlock_lock_held" {
			held[s.Labels["name"]] = s.Value
		}
	}
	for _, name := range names {
		if held[name] != 1 {
			t.Errorf("%q is not held: %v", name, held)
		}
	}
	if v, found := held["free"]; !found || v != 0 {
		t.Errorf("a free lock is reported as %v, %v", v, found)
	}
	for metric, want := range map[string]int{
		"dlock_up": 1, "dlock_lock_holders": 7, "dlock_lock_age_seconds": 6, "dlock_lock_ttl_left_seconds": 6,
		"dlock_lock_waiters": 7, "dlock_lock_fence": 6, "dlock_lock_problems": 7,
	} {
		if count[metric] != want {
			t.Errorf("%d of %s, want %d", count[metric], metric, want)
		}
	}
}
