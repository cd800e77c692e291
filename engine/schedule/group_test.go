package schedule

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlock/dlock/internal/calendar"
)

func TestGroup(t *testing.T) {
	ran := func(period, cron string, command uint16) start {
		return start{Period: period, Length: calendar.LengthOf(period), Cron: cron, Command: command}
	}
	refused := func(period string) event { return event{Kind: Refused, Period: period, Until: 1} }
	for name, c := range map[string]struct {
		starts  []start
		history []event
		awaited awaited
		want    []string
	}{
		"a release without starts": {starts: []start{{}}},
		"only old runs":            {history: []event{{Period: "day"}}},
		"two spellings and commands": {
			starts: []start{ran("day", "", 1), {}, ran("1d", "", 2)}, history: []event{refused("1d")},
			want: []string{"day: 2 starts, 1 events"}},
		"two jobs share a lock": {
			starts: []start{ran("hour", "", 1), ran("day", "", 2)}, history: []event{{Period: "day"}},
			want: []string{"hour: 1 starts, 0 events", "day: 1 starts, 1 events"}},
		"a command has a new period": {
			starts: []start{ran("hour", "", 1), ran("day", "", 1)},
			want:   []string{"hour: 1 starts, 0 events", "day: 1 starts, 0 events, outdated"}},
		"--cron replaces any job": {
			starts: []start{ran("1h", "@hourly", 1), ran("day", "", 2)},
			want:   []string{"1h: 1 starts, 0 events", "day: 1 starts, 0 events, outdated"}},
		"a schedule that was only refused": {
			starts: []start{ran("day", "", 1)}, history: []event{refused("7d")}, awaited: awaited{Cron: "@weekly", Length: 7 * day},
			want: []string{"day: 1 starts, 0 events", "7d: 0 starts, 1 events, awaits @weekly"}},
	} {
		var got []string
		for _, j := range (record{Starts: c.starts, Awaited: c.awaited, notes: notes{History: c.history}}).group() {
			text := fmt.Sprintf("%s: %d starts, %d events", j.period, len(j.starts), len(j.history))
			if j.outdated {
				text += ", outdated"
			}
			if j.awaited.Cron != "" {
				text += ", awaits " + j.awaited.Cron
			}
			got = append(got, text)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
