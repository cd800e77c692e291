package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const usualLate = 10 * time.Minute

func cronIn(t *testing.T, text string, z *time.Location) Options {
	t.Helper()
	p, err := Cron(text, z, usualLate)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return Options{Period: p}
}

func TestScheduledTimes(t *testing.T) {
	const layout = "2006-01-02T15:04Z07"
	for _, c := range []struct{ text, zone, times string }{
		{"*/25 * * * *", "UTC", "2028-05-01T09:25Z 2028-05-01T09:50Z 2028-05-01T10:00Z"},
		{"*/90 04 * * SAT,7", "UTC", "2028-05-06T04:00Z 2028-05-07T04:00Z 2028-05-13T04:00Z"},
		{"0 0 13 * fri", "UTC", "2028-05-12T00:00Z 2028-05-13T00:00Z 2028-05-19T00:00Z"},
		{"0 0 */12 * fri", "UTC", "2028-08-25T00:00Z 2028-09-01T00:00Z 2028-10-13T00:00Z"},
		{"@weekly", "Asia/Tokyo", "2028-05-07T00:00+09 2028-05-14T00:00+09"},
		{"0 0 29 feb *", "UTC", "2096-02-29T00:00Z 2104-02-29T00:00Z"},
		{"15 2 * * *", "America/Chicago", "2028-03-11T02:15-06 2028-03-12T03:00-05 2028-03-13T02:15-05"},
		{"15 1 * * *", "America/Chicago", "2028-11-05T01:15-05 2028-11-06T01:15-06"},
		{"*/60 2 * * *", "America/Chicago", "2028-03-11T02:00-06 2028-03-13T02:00-05"},
		{"@hourly", "America/Chicago", "2028-11-05T01:00-05 2028-11-05T01:00-06 2028-11-05T02:00-06"},
		{"*/60 12 31 7,12 *", "Europe/Berlin", "2040-07-31T12:00+02 2040-12-31T12:00+01 2041-07-31T12:00+02"},
	} {
		p, times := cronIn(t, c.text, zone(t, c.zone)).Period, strings.Fields(c.times)
		for i, want := range times[1:] {
			at, _ := time.Parse(layout, times[i])
			if from, to := p.window(at); !from.Equal(at) || to.Format(layout) != want {
				t.Errorf("%s: %v to %v, want %s to %s", c.text, from, to, times[i], want)
			}
		}
	}
}

func TestGapsOfExpressions(t *testing.T) {
	for text, want := range map[string]string{
		"* * * * *": "1m0s 1m", "*/7 * * * *": "4m0s 7m", "0 8,18 * * *": "10h0m0s 14h", "@daily": "24h0m0s 1d", "0 2 * * 1-5": "24h0m0s 3d",
		"*/30 9-15 * * 1-5": "30m0s 65h30m", "@monthly": "672h0m0s 31d", "@yearly": "8760h0m0s 366d", "0 0 29 2 */7": "245448h0m0s 10227d",
	} {
		p := cronIn(t, text, zone(t, "Europe/Berlin")).Period
		if got := fmt.Sprint(p.ShortestGap(), p); got != want || lengthOf(p.String()) != p.length {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestInvalidExpressions(t *testing.T) {
	for text, want := range map[string]string{
		"": "quotes", "0": "quotes", "@reboot": "reboot", "@every 5m": "@hourly", "0 0 2 * * *": "6 fields",
		"CRON_TZ=UTC 0 2 * * *": "--time-zone", "0 0 31 2,4 *": "never", "* 2 25-31 3 */7": "summer time",
		"60 * * * *": "0 to 59", "+1 * * * *": "0 to 59", "1,,2 * * * *": "0 to 59", "0 0 0 * *": "1 to 31", "0 0 * * monday": "sun to sat",
		"*/0 * * * *": "step", "5/10 * * * *": "5-59/10", "0 22-2 * * *": "22-23,0-2", strings.Repeat("1,", 100) + "1 * * * *": "longer",
	} {
		if _, err := Cron(text, zone(t, "Europe/Berlin"), usualLate); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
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
				if from, to := p.window(at); !from.Equal(times[i-1]) || !to.Equal(times[i]) {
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

func FuzzCron(f *testing.F) {
	for _, text := range []string{"@daily", "5-55/10 */3 1,15 jan-jun 5-7", "0 0 30 2 *", "*/65535 * * * *"} {
		f.Add(text, uint32(1))
	}
	f.Fuzz(func(t *testing.T, text string, seconds uint32) {
		p, err := Cron(text, zone(t, "Europe/Berlin"), usualLate)
		if err != nil {
			return
		}
		at := monday.Add(time.Duration(seconds) * time.Second)
		from, to := p.window(at.Add(-early))
		if next, _ := p.window(to); from.After(at) || !to.After(at) || !next.Equal(to) {
			t.Errorf("%q at %v: %v to %v, and then from %v", text, at, from, to, next)
		}
	})
}
