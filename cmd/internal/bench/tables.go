package bench

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"
)

// table shows one workload.
type table struct {
	title string
	head  []string
	rows  [][]string // the first cell names the service
	chart []series
}

// tableWidth is the width of a usual terminal, in columns.
const tableWidth = 80

// lines formats the table as text. If it is too wide, a long address gets its own line above its figures.
func (t *table) lines() []string {
	rows := append([][]string{t.head}, t.rows...)
	tooWide := func(line string) bool { return utf8.RuneCountInString(line) > tableWidth }
	if lines := align(rows); !slices.ContainsFunc(lines, tooWide) {
		return lines
	}
	narrow := slices.Clone(rows)
	for i, row := range rows {
		if len(row[0]) > len(flockLabel) {
			narrow[i] = append([]string{""}, row[1:]...)
		}
	}
	var lines []string
	for i, line := range align(narrow) {
		if service := rows[i][0]; narrow[i][0] == "" && service != rows[i-1][0] {
			lines = append(lines, service)
		}
		lines = append(lines, line)
	}
	return lines
}

// align returns one line for each row, with the cells in columns.
func align(rows [][]string) []string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // writing to memory does not fail
	return strings.SplitN(strings.TrimSuffix(text.String(), "\n"), "\n", len(rows))
}

// series is one row of a chart.
type series struct {
	label string
	times *Latency
}

// Column explains a column of the tables, or several.
type Column struct{ Title, Meaning string }

// Columns explains the columns. Each line fits into a help text of 80 columns.
func Columns() []Column {
	return []Column{
		{"CLIENTS", "how many clients worked at once"},
		{"PAIRS/S", "locks taken and released per second, by all clients together"},
		{"TURNS", "how often a waiting client got the lock from the one before"},
		{"RUNS/S", "dlock run processes that finished per second"},
		{"VS FLOCK", "P50 divided by that of flock(1), if flock is installed"},
		{"KILLS", "how often a dlock run was killed"},
		{"P50, P90, P99", "50, 90 and 99 % of all cases took at most this long"},
		{"MAX", "the longest case"},
		{"FAIRNESS", "1 if all clients got the lock equally often, else less"},
		{"DRAIN", "time to serve all waiters, divided by their total hold time"},
		{"REQUESTS", "requests the server received per turn (etcd, Consul: writes)"},
	}
}

func (r Report) tables() []table {
	uncontended := table{
		title: "Uncontended: each client takes and releases its own lock",
		head:  []string{"SERVICE", "CLIENTS", "PAIRS/S", "P50", "P90", "P99", "MAX"},
	}
	contention := table{
		title: fmt.Sprintf("Contention: %d clients hold a lock for %v each. Time to hand it over", r.Clients, time.Duration(r.Hold)),
		head:  []string{"SERVICE", "TURNS", "P50", "P90", "P99", "MAX", "FAIRNESS", "DRAIN", "REQUESTS"},
	}
	processes := table{
		title: "Processes: whole dlock run processes, from start to exit",
		head:  []string{"SERVICE", "CLIENTS", "RUNS/S", "P50", "P90", "P99", "MAX"},
	}
	crash := table{
		title: "Crash: dlock run is killed. Time until the next client has the lock",
		head:  []string{"SERVICE", "KILLS", "P50", "MAX"},
	}
	flock := r.flock()
	if flock != nil {
		processes.head = append(processes.head, "VS FLOCK")
	}
	for _, s := range r.Services {
		service := r.label(s)
		for _, l := range s.Uncontended {
			uncontended.add(service, l.Pair, fmt.Sprint(l.Clients), figure(l.Rate()))
		}
		if n := len(s.Uncontended); n > 0 {
			uncontended.draw(clients(service, s.Uncontended[n-1].Clients), s.Uncontended[n-1].Pair)
		}
		if c := s.Contention; c != nil {
			contention.add(service, c.HandOver, fmt.Sprint(c.HandOver.Count()))
			row := &contention.rows[len(contention.rows)-1]
			*row = append(*row, fmt.Sprintf("%.3f", c.Fairness()), fmt.Sprintf("%.2f", c.Drain(time.Duration(r.Hold))), figure(c.Cost()))
			contention.draw(clients(service, r.Clients), c.HandOver)
		}
		if p := s.Processes; p != nil {
			processes.add(service, p.Alone, "1", figure(p.AloneRate()))
			processes.draw(clients(service, 1), p.Alone)
			processes.add(service, p.Together, fmt.Sprint(p.Clients), figure(p.Rate()))
			processes.draw(clients(service, p.Clients), p.Together)
			if flock != nil {
				last := processes.rows[len(processes.rows)-2:]
				last[0] = append(last[0], ratio(p.Alone, flock.Alone))
				last[1] = append(last[1], ratio(p.Together, flock.Together))
			}
		}
		if c := s.Crash; c != nil {
			crash.rows = append(crash.rows, []string{
				service, fmt.Sprint(c.Next.Count()), millis(c.Next.At(50)), millis(c.Next.Max()),
			})
			crash.draw(service, c.Next)
		}
	}
	return slices.DeleteFunc([]table{uncontended, contention, processes, crash}, func(t table) bool { return len(t.rows) == 0 })
}

// flock returns the results of flock(1), or nil.
func (r Report) flock() *Programs {
	for _, s := range r.Services {
		if s.Service == flockLabel {
			return s.Processes
		}
	}
	return nil
}

// ratio compares two medians.
func ratio(a, b *Latency) string { return figure(per(float64(a.At(50)), float64(b.At(50)))) }

// add appends a row that ends with the usual percentiles.
func (t *table) add(service string, l *Latency, cells ...string) {
	row := append([]string{service}, cells...)
	for _, percent := range []float64{50, 90, 99} {
		row = append(row, millis(l.At(percent)))
	}
	t.rows = append(t.rows, append(row, millis(l.Max())))
}

// draw adds a row to the chart.
func (t *table) draw(label string, l *Latency) {
	if l.Count() > 0 {
		t.chart = append(t.chart, series{label, l})
	}
}

// clients labels a row of a chart.
func clients(service string, n int) string {
	if n == 1 {
		return "1 client, " + service
	}
	return fmt.Sprintf("%d clients, %s", n, service)
}

// millis prints three digits, always in milliseconds: figures in one unit are easy to compare.
func millis(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return figure(float64(d)/1e6) + " ms"
}

// figure prints three digits.
func figure(x float64) string {
	switch {
	case x == 0:
		return "-"
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.2f", x)
}
