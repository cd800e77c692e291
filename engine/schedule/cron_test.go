package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/calendar"
)

const usualLate = 10 * time.Minute

func cronIn(t *testing.T, text string, z *time.Location) Options {
	t.Helper()
	p, err := calendar.Cron(text, z, usualLate)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return Options{Period: p}
}

// crontab is a schedule that does not use the code under test.
type crontab struct {
	text    string
	matches func(reading time.Time) bool
}

// fires tells what a cron daemon does, which wakes up each minute and remembers the highest reading of its clock.
func (c crontab) fires(z *time.Location, from, to time.Time) (times []time.Time) {
	read := func(t time.Time) time.Time {
		_, offset := t.In(z).Zone()
		return t.UTC().Add(time.Duration(offset) * time.Second)
	}
	words := strings.Fields(c.text)
	wildcard := words[0][0] == '*' || words[1][0] == '*'
	reached := read(from.Add(-time.Minute))
	for t := from; t.Before(to); t = t.Add(time.Minute) {
		reading := read(t)
		due := wildcard && c.matches(reading)
		for !wildcard && reached.Before(reading) {
			reached = reached.Add(time.Minute)
			due = due || c.matches(reached)
		}
		if due {
			times = append(times, t)
		}
	}
	return times
}

func randomField(random *rand.Rand, first, last int) (text string, has func(int) bool) {
	a := first + random.IntN(4) // summer time changes in the first hours
	b, step := a+random.IntN(last-a+1), 1+random.IntN(last/2)
	switch random.IntN(6) {
	case 0:
		return fmt.Sprint("*/", step), func(v int) bool { return (v-first)%step == 0 }
	case 1:
		return fmt.Sprintf("%d,%02d", b, a), func(v int) bool { return v == a || v == b }
	case 2:
		return fmt.Sprintf("%d-%d", a, b), func(v int) bool { return a <= v && v <= b }
	case 3:
		return fmt.Sprintf("%d-%d/%d", a, b, step), func(v int) bool { return a <= v && v <= b && (v-a)%step == 0 }
	}
	return "*", func(int) bool { return true }
}

func randomCrontab(random *rand.Rand) crontab {
	var words [5]string
	var has [5]func(int) bool
	for i, limits := range [][2]int{{0, 59}, {0, 23}, {1, 31}, {1, 12}, {0, 7}} {
		words[i], has[i] = randomField(random, limits[0], limits[1])
	}
	return crontab{strings.Join(words[:], " "), func(t time.Time) bool {
		if !has[0](t.Minute()) || !has[1](t.Hour()) || !has[3](int(t.Month())) {
			return false
		}
		date, weekday := has[2](t.Day()), has[4](int(t.Weekday())) || (t.Weekday() == time.Sunday && has[4](7))
		if words[2][0] == '*' || words[4][0] == '*' {
			return date && weekday
		}
		return date || weekday
	}}
}

// TestWindowsMatchASearchThroughTheMinutes looks at the weeks around changes of summer time. Lord Howe Island changes by half
// an hour, and Santiago at midnight.
func TestWindowsMatchASearchThroughTheMinutes(t *testing.T) {
	random, compared := rand.New(rand.NewPCG(2027, 5)), 0
	for _, name := range slices.Repeat([]string{"Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "America/St_Johns"}, 75) {
		z, c := zone(t, name), randomCrontab(random)
		change, _ := monday.AddDate(0, random.IntN(120), 0).In(z).ZoneBounds()
		p, times := cronIn(t, c.text, z).Period, c.fires(z, change.Add(-8*day), change.Add(8*day))
		for i := 1; i < len(times); i++ {
			if len(times) > 200 && times[i].Sub(change).Abs() > 3*time.Hour && random.IntN(50) > 0 {
				continue
			}
			length := times[i].Sub(times[i-1])
			for _, inside := range []time.Duration{0, time.Duration(random.Int64N(int64(length))), length - 1} {
				at := times[i-1].Add(inside - 10*time.Second)
				if from, to := p.Window(at); !from.Equal(times[i-1]) || !to.Equal(times[i]) {
					t.Fatalf("%s in %s at %v: %v to %v, want %v to %v", c.text, name, at, from, to, times[i-1], times[i])
				}
				compared++
			}
		}
	}
	if compared < 10000 {
		t.Errorf("only %d comparisons", compared)
	}
}
