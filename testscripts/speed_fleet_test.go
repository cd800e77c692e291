//go:build testall

package testscripts

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/s3test"
)

const (
	fleetRounds = 5
	fleetJobs   = 10 // that a check looks at
	// fleetRoundTrip makes the starts of one machine overlap, as those of many hosts do.
	fleetRoundTrip = 20 * time.Millisecond
)

// BenchmarkFleet counts what a fleet costs its lock service, and prints figures for docs/development/performance.md.
// "make speed-fleet" runs it.
func BenchmarkFleet(b *testing.B) {
	var table strings.Builder
	programs := []string{"dlock"}
	head := "| service | task | hosts | reads | writes |"
	if *speedAgainst != "" {
		programs = append(programs, *speedAgainst)
		head += " reads before | writes before | writes, ratio |"
	}
	measure := func(b *testing.B, service string, m *meter) {
		for _, task := range fleetTasks {
			for _, hosts := range []int{1, 3, 20} {
				costs := m.compare(b, programs, hosts, task)
				fmt.Fprintf(&table, "| %s | %s | %d | %d | %d |", service, task.name, hosts, costs[0].reads, costs[0].writes)
				for _, before := range costs[1:] {
					ratio := "-"
					if before.writes > 0 {
						ratio = fmt.Sprintf("%.2f", float64(costs[0].writes)/float64(before.writes))
					}
					fmt.Fprintf(&table, " %d | %d | %s |", before.reads, before.writes, ratio)
				}
				table.WriteString("\n")
			}
		}
		b.ReportMetric(0, "ns/op")
	}
	b.Run("s3", func(b *testing.B) { measure(b, "S3", meterS3(b)) })
	b.Run("etcd", func(b *testing.B) { measure(b, "etcd", meterEtcd(b)) })
	fmt.Printf("\n%s\n| --- | --- |%s\n%s\n", head, strings.Repeat(" --: |", strings.Count(head, "|")-3), &table)
}

// fleetTask is something that all hosts do at the same moment.
type fleetTask struct {
	name    string
	prepare func(f fleet, round int) (args []string)
	output  string // of all hosts together
}

var fleetTasks = []fleetTask{
	{"2-second job", dueJob("echo ran; sleep 2"), "ran\n"},
	{"instant job", dueJob("echo ran"), "ran\n"},
	{"start after the run", func(f fleet, round int) []string {
		f.together(1, f.cronLine(round, "true"))
		return f.cronLine(round, "echo ran")
	}, ""},
	{"quiet check", func(f fleet, round int) []string {
		check := []string{"inspect", "--check", "--notify=cat"}
		if round == 0 {
			for i := range fleetJobs {
				f.together(1, f.cronLine(i, "true"))
			}
			f.together(1, check) // the greeting
		}
		return check
	}, ""},
}

// dueJob first creates the lock and its record, since S3 needs extra requests for a new object. A start whose command is
// missing leaves a record, but does not use up the period.
func dueJob(script string) func(fleet, int) []string {
	return func(f fleet, round int) []string {
		line := f.cronLine(round, script)
		f.together(1, []string{"run", fmt.Sprint("job", round), "true"})
		missing := f.command(slices.Concat(line[:len(line)-2], []string{"--", "/no/such/program"}))
		if out, _ := missing.CombinedOutput(); missing.ProcessState.ExitCode() != 127 {
			f.b.Fatalf("a missing command: %s", out)
		}
		return line
	}
}

// fleet is one dlock program with a namespace of its own.
type fleet struct {
	b                       *testing.B
	program, url, namespace string
	due                     time.Time // of its daily jobs
}

func (f fleet) cronLine(job int, script string) []string {
	return []string{"run", fmt.Sprintf("--cron=0 %d * * *", f.due.UTC().Hour()), "--time-zone=UTC", fmt.Sprint("job", job), "-c", script}
}

func (f fleet) command(args []string) *exec.Cmd {
	return exec.Command(f.program, append([]string{"-b", f.url, "--namespace", f.namespace}, args...)...)
}

// together runs one process for each host, and returns their standard output.
func (f fleet) together(hosts int, args []string) string {
	outputs := make([]string, hosts)
	var running sync.WaitGroup
	for i := range outputs {
		running.Go(func() {
			var messages strings.Builder
			c := f.command(args)
			c.Stderr = &messages
			out, err := c.Output()
			if err != nil {
				f.b.Logf("%s %v: %v\n%s", f.program, args, err, &messages)
			}
			if err != nil && c.ProcessState.ExitCode() != 75 { // a slow winner makes others give up, which is part of the cost
				f.b.Fail()
			}
			outputs[i] = string(out)
		})
	}
	running.Wait()
	return strings.Join(outputs, "")
}

// meter is a lock service behind a proxy that counts requests.
type meter struct {
	url            string
	requests, puts atomic.Int64
	writes         func() int64 // so far
	namespaces     int
}

// meterS3 counts each PUT as a write, since Amazon also bills those that it refuses.
func meterS3(b *testing.B) *meter {
	server := s3test.Start(b)
	m := newMeter(b, server.URL("fleet"), server.Addr())
	m.writes = m.puts.Load
	return m
}

// meterEtcd counts revisions, which are what fills the database.
func meterEtcd(b *testing.B) *meter {
	server := etcdtest.Start(b)
	m := newMeter(b, server.URL()+"/fleet", server.Addr())
	m.writes = func() int64 {
		var status struct {
			Header struct {
				Revision int64 `json:"revision,string"`
			}
		}
		if err := json.Unmarshal([]byte(server.Post("maintenance/status", struct{}{})), &status); err != nil {
			b.Fatal(err)
		}
		return status.Header.Revision
	}
	return m
}

func newMeter(b *testing.B, serviceURL, addr string) *meter {
	m := new(meter)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	forward.ErrorLog = log.New(io.Discard, "", 0) // dlock cancels its watches
	forward.ModifyResponse = func(*http.Response) error {
		time.Sleep(fleetRoundTrip / 2)
		return nil
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.requests.Add(1)
		if r.Method == http.MethodPut {
			m.puts.Add(1)
		}
		time.Sleep(fleetRoundTrip / 2)
		integration.Buffered(forward).ServeHTTP(w, r)
	}))
	b.Cleanup(proxy.Close)
	m.url = strings.Replace(serviceURL, addr, proxy.Listener.Addr().String(), 1)
	return m
}

// fleetCost counts the requests of all hosts. Each one that is not a write counts as a read.
type fleetCost struct{ reads, writes int64 }

// compare lets the programs take turns, and returns the cost of the median round of each, by writes.
func (m *meter) compare(b *testing.B, programs []string, hosts int, task fleetTask) (medians []fleetCost) {
	m.namespaces++
	due := time.Now().Add(-12 * time.Hour)
	costs := make([][]fleetCost, len(programs))
	for round := range fleetRounds {
		for i, program := range programs {
			f := fleet{b, program, m.url, fmt.Sprint("n", m.namespaces, "-", i), due}
			args := task.prepare(f, round)
			requests, writes := m.requests.Load(), m.writes()
			if got := f.together(hosts, args); got != task.output {
				b.Errorf("%s, %s on %d hosts: the output is %q, want %q", program, task.name, hosts, got, task.output)
			}
			writes = m.writes() - writes
			costs[i] = append(costs[i], fleetCost{m.requests.Load() - requests - writes, writes})
		}
	}
	for _, rounds := range costs {
		slices.SortFunc(rounds, func(x, y fleetCost) int { return int(x.writes - y.writes) })
		medians = append(medians, rounds[len(rounds)/2])
	}
	return medians
}
