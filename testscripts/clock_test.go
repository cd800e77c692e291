//go:build full

package testscripts

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
)

// TestOncePerWithDifferentClocks runs the same job on two hosts, as cron does. The clock of one host is 20 seconds
// ahead. Each period must have one run, also if the host that runs the job crashes. Only "make full" runs it, since it
// compiles Go's standard library with another clock.
func TestOncePerWithDifferentClocks(t *testing.T) {
	t.Parallel()
	program := buildWithClock(t)
	for name, start := range map[string]func(testing.TB) place{"redis": redisDatabase, "postgres": postgresDatabase, "zookeeper": zooKeeperChroot} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			schedule(t, program, start(t)("", 1), 13)
		})
	}
}

// schedule starts a job in each period. In every third one, the host that runs it crashes, and is down in the next one.
func schedule(t *testing.T, program, url string, periods int) {
	const period = 10 * time.Second
	dir, down, begin := t.TempDir(), "", time.Now()
	for n := range periods {
		time.Sleep(time.Until(begin))
		began, runs := time.Now(), filepath.Join(dir, strconv.Itoa(n))
		job, crash := `echo $HOST >>"$RUNS"`, n%3 == 1
		if crash {
			job += "; sleep 600"
		}
		hosts := map[string]*exec.Cmd{}
		for host, ahead := range map[string]string{"web1": "0", "web2": "20"} {
			if host == down {
				continue
			}
			c := dlock(dir, url, "run", "--ttl", "4s", "--wait", "1m", "--once-per", period.String(), "j", "--", "sh", "-c", job)
			c.Path, c.Env, c.Stderr = program, append(os.Environ(), "CLOCK_AHEAD="+ahead, "HOST="+host, "RUNS="+runs), &bytes.Buffer{}
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Process.Kill() })
			hosts[host] = c
		}
		backendtest.Eventually(t, "a run in period "+strconv.Itoa(n), func() bool { return lines(dir, strconv.Itoa(n)) > 0 })
		// Two runs may be a tenth closer than the period. If the machine is slow, the next period begins later.
		begin = begin.Add(period)
		if earliest := time.Now().Add(period * 9 / 10); earliest.After(begin) {
			begin = earliest
		}
		down = ""
		if crash {
			down = strings.TrimSpace(read(t, runs))
			if err := crashHost(hosts[down].Process); err != nil {
				t.Fatal(err)
			}
		}
		for host, c := range hosts {
			if err := c.Wait(); (err != nil) != (host == down) {
				t.Errorf("period %d: %s: %v\n%s", n, host, err, c.Stderr)
			}
		}
		took, ran := time.Since(began), strings.Fields(read(t, runs))
		t.Logf("period %d: ran on %v, crashed: %v, took %v", n, ran, crash, took)
		if len(ran) != 1 && took < period*9/10 {
			t.Errorf("period %d has %d runs", n, len(ran))
		}
	}
}

// clockAhead sets a variable of package time.
const clockAhead = `package time

import "syscall"

var clockAhead = func() int64 {
	text, _ := syscall.Getenv("CLOCK_AHEAD")
	seconds, _ := atoi(text)
	return int64(seconds)
}()
`

// buildWithClock builds a dlock whose wall clock is CLOCK_AHEAD seconds ahead. The kernel has only one wall clock, and a
// static program does not load libfaketime. So this dlock has another time.Now.
func buildWithClock(t *testing.T) string {
	t.Helper()
	integration.Needs(t, "a second build of the standard library")
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	source, dir := filepath.Join(strings.TrimSpace(string(root)), "src", "time"), t.TempDir()
	const readClock = "sec, nsec, mono := runtimeNow()"
	overlay := map[string]string{}
	for name, text := range map[string]string{
		"time.go":  strings.Replace(read(t, filepath.Join(source, "time.go")), readClock, readClock+"; sec += clockAhead", 1),
		"ahead.go": clockAhead,
	} {
		overlay[filepath.Join(source, name)] = filepath.Join(dir, name)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "overlay"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "dlock")
	build := exec.Command("go", "build", "-overlay", filepath.Join(dir, "overlay"), "-o", program, "..")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	c := exec.Command(program, "-b", directory(dir, 0), "inspect", "--json")
	c.Env = append(os.Environ(), "CLOCK_AHEAD=3600")
	out, err := c.Output()
	var report struct{ Time time.Time }
	if err == nil {
		err = json.Unmarshal(out, &report)
	}
	if err != nil || time.Until(report.Time) < time.Minute {
		t.Fatalf("the clock of this dlock is not ahead: %v\n%s", err, out)
	}
	return program
}
