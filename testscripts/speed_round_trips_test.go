//go:build testall

package testscripts

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	tripRounds  = 3
	failedTrips = -1 // the count of a command that has failed
)

// answerTimes are those of a distant server and of an overloaded one.
var answerTimes = []time.Duration{150 * time.Millisecond, 1200 * time.Millisecond}

// tripCommand is a column of the table.
type tripCommand struct {
	name string
	args []string
}

// tripCommands returns commands that run in this order. The periodic job is due at the hour of this time. Its command
// changes with that hour, or else an earlier start on the same lock would count for it.
func tripCommands(due time.Time) []tripCommand {
	schedule := fmt.Sprintf("0 %d * * *", due.UTC().Hour())
	return []tripCommand{
		{"`run`", []string{"run", "plain", "true"}},
		{"`run --cron`", []string{"run", "--cron", schedule, "--time-zone=UTC", "--skipped-exit-code=1", "nightly", "true", schedule}},
		{"`acquire`", []string{"acquire", "--ttl=10m", "--token-file=token", "db"}},
		{"step", []string{"run", "--token-file=token", "db", "true"}},
		{"`release`", []string{"release", "--token-file=token", "db"}},
	}
}

// BenchmarkRoundTrips counts the sequential round trips of a few commands, and prints a table of docs/development/performance.md.
// "make speed-round-trips" runs it. The rounds mostly wait, so those of all services overlap.
func BenchmarkRoundTrips(b *testing.B) {
	var rows []*tripRow
	for _, service := range backends {
		chosen := false
		b.Run(service.name, func(b *testing.B) { // lets -bench choose the services
			chosen = true
			b.ReportMetric(0, "ns/op")
		})
		if !chosen || service.name == "file" {
			continue
		}
		place := service.start(b)
		rows = append(rows, &tripRow{title: service.name + " | dlock", program: filepath.Join(binDir, "dlock"), url: place("", 1)})
		if *speedAgainst != "" {
			rows = append(rows, &tripRow{title: service.name + " | other dlock", program: *speedAgainst, url: place("", 2)})
		}
	}
	var all sync.WaitGroup
	for _, row := range rows {
		row.start(b, &all)
	}
	all.Wait()

	commands := tripCommands(time.Now())
	fmt.Printf("\nSequential round trips at %v per answer\n\n| service | program |", answerTimes)
	for _, c := range commands {
		fmt.Printf(" %s |", c.name)
	}
	fmt.Printf("\n| --- | --- |%s\n", strings.Repeat(" --: |", len(commands)))
	for _, row := range rows {
		fmt.Printf("| %s |", row.title)
		for i := range commands {
			fmt.Printf(" %s |", row.cell(i))
		}
		fmt.Println()
	}
}

// tripRow is one program on one service.
type tripRow struct {
	title, program, url string
	rounds              [][]*tripRound // for each of answerTimes
}

// start prepares one round after the other, and lets each count in the background.
func (row *tripRow) start(b *testing.B, all *sync.WaitGroup) {
	row.rounds = make([][]*tripRound, len(answerTimes))
	for i, answerTime := range answerTimes {
		for n := range tripRounds {
			r := &tripRound{program: row.program, dir: b.TempDir(), namespace: fmt.Sprintf("round-%d-%d", i, n)}
			row.rounds[i] = append(row.rounds[i], r)
			for _, c := range tripCommands(time.Now().Add(-2 * time.Hour)) { // the first use creates tables and loads scripts
				if err := r.run(row.url, c); err != nil {
					b.Errorf("%s: %v", row.title, err)
				}
			}
			r.dir = b.TempDir() // acquire would first check the old token file
			counter := newTripCounter(b, row.url, answerTime)
			all.Go(func() {
				if err := r.count(counter); err != nil {
					fmt.Printf("%s at %v per answer: %v\n", row.title, answerTime, err)
				}
			})
		}
	}
}

// cell returns the median of a command on a distant server, followed by that on an overloaded one if it differs.
func (row *tripRow) cell(command int) string {
	var medians []string
	for _, rounds := range row.rounds {
		var counts []int
		for _, r := range rounds {
			counts = append(counts, r.trips[command])
		}
		slices.Sort(counts)
		if counts[0] == failedTrips {
			medians = append(medians, "failed")
		} else {
			medians = append(medians, strconv.Itoa(counts[len(counts)/2]))
		}
	}
	distant, overloaded := medians[0], medians[1]
	if distant == overloaded {
		return distant
	}
	return distant + " (" + overloaded + ")"
}

// tripRound runs each command once, on locks of its own.
type tripRound struct {
	program, dir, namespace string
	trips                   []int // of each command
}

func (r *tripRound) count(counter *tripCounter) error {
	var failures []error
	for _, c := range tripCommands(time.Now()) {
		began := time.Now()
		err := r.run(counter.url, c)
		trips := counter.between(began, time.Now())
		if err != nil {
			failures = append(failures, err)
			trips = failedTrips
		}
		r.trips = append(r.trips, trips)
	}
	return errors.Join(failures...)
}

func (r *tripRound) run(url string, c tripCommand) error {
	cmd := exec.Command(r.program, append([]string{"-b", url, "--namespace", r.namespace}, c.args...)...)
	cmd.Dir = r.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %q", c.name, err, out)
	}
	return nil
}

// tripCounter delays the answers of all servers of a service, and notes when they were sent.
type tripCounter struct {
	url        string
	answerTime time.Duration

	mu      sync.Mutex
	answers []time.Time
}

func newTripCounter(b *testing.B, url string, answerTime time.Duration) *tripCounter {
	url, noting := throughRelays(b, url)
	url, delaying := throughRelays(b, url)
	c := &tripCounter{url: url, answerTime: answerTime}
	for i := range noting {
		noting[i].HoldReplyWhen(c.note)
		delaying[i].DelayReplies(answerTime)
	}
	return c
}

func (c *tripCounter) note() (hold bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answers = append(c.answers, time.Now())
	return false
}

// between returns the length of the longest chain of answers in which each was sent after the previous one had arrived.
// So overlapping requests count once, and neither pauses nor the time for computing count at all.
func (c *tripCounter) between(began, ended time.Time) (trips int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := began
	for _, sent := range c.answers {
		if arrived := sent.Add(c.answerTime); !sent.Before(previous) && !arrived.After(ended) {
			trips++
			previous = arrived
		}
	}
	return trips
}
