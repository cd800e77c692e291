package schedule

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/calendar"
)

func TestDecide(t *testing.T) {
	const h = time.Hour
	at := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).Add
	daily, plain, hourly := Options{Period: named("day", time.UTC)}, Options{Period: calendar.Every(day)}, Options{Period: calendar.Every(h)}
	retry, berlin := Options{Period: calendar.Every(day), RetryFailed: true}, Options{Period: named("day", zone(t, "Europe/Berlin"))}
	for _, c := range []struct {
		name     string
		want     string // r: runs, s: is skipped
		attempts []attempt
	}{
		{"90 % of a plain period", "rsr", []attempt{
			{Options: hourly, asked: at(0)}, {Options: hourly, asked: at(54*time.Minute - 1)}, {Options: hourly, asked: at(54 * time.Minute)}}},
		{"a long wait does not begin a period", "rs", []attempt{{Options: hourly, asked: at(0)}, {Options: hourly, asked: at(0), waited: 2 * h}}},
		{"a plain period counts from the start", "rs", []attempt{{Options: hourly, asked: at(0), waited: 2 * h}, {Options: hourly, asked: at(2 * h)}}},
		{"a wait over midnight keeps its day", "rr", []attempt{{Options: daily, asked: at(-h), waited: 2 * h}, {Options: daily, asked: at(23 * h)}}},
		{"two jobs share a lock", "rrrs", []attempt{
			{Options: hourly, asked: at(0)}, {Options: daily, command: "b", asked: at(h)}, {Options: hourly, asked: at(h)}, {Options: daily, command: "b", asked: at(2 * h)}}},
		{"one job gets a longer period", "rs", []attempt{{Options: hourly, asked: at(0)}, {Options: plain, asked: at(2 * h)}}},
		{"24h becomes day", "rsr", []attempt{{Options: plain, asked: at(2 * h)}, {Options: daily, command: "b", asked: at(3 * h)}, {Options: daily, asked: at(day)}}},
		{"hosts in two zones", "rsrs", []attempt{
			{Options: daily, asked: at(2 * h)}, {Options: berlin, asked: at(3 * h)}, {Options: berlin, asked: at(25 * h)}, {Options: daily, asked: at(26 * h)}}},
		{"retries until a success", "rrrrs", []attempt{
			{Options: retry, asked: at(0), exit: 1}, {Options: retry, asked: at(h), crashes: true}, {Options: retry, asked: at(2 * h)},
			{asked: at(3 * h), exit: 1}, {Options: retry, asked: at(4 * h)}}},
		{"an old release's run outlasts a manual one", "rrssr", []attempt{
			{oldRelease: true, asked: at(h)}, {asked: at(2 * h)}, {Options: daily, asked: at(3 * h)}, {Options: plain, asked: at(3 * h)}, {Options: daily, asked: at(day)}}},
		{"an old release's success", "rrs", []attempt{
			{oldRelease: true, asked: at(0)}, {oldRelease: true, asked: at(h), exit: 1}, {Options: retry, asked: at(2 * h)}}},
		{"the service's clock was ahead", "rsr", []attempt{
			{Options: plain, asked: at(7 * day), skew: -7 * day}, {Options: plain, asked: at(h)}, {Options: plain, asked: at(22 * h)}}},
		{"the only clock was ahead", "rrsrr", []attempt{
			{Options: daily, asked: at(0)}, {Options: daily, asked: at(7 * day)}, {Options: daily, asked: at(h)},
			{Options: daily, asked: at(day)}, {Options: daily, asked: at(7 * day)}}},
		{"the only clock steps back a little", "rs", []attempt{{Options: plain, asked: at(h)}, {Options: plain, asked: at(0)}}},
		{"it steps back while the period grows", "rs", []attempt{{Options: hourly, asked: at(5 * h)}, {Options: plain, asked: at(0)}}},
	} {
		s, got := &service{}, ""
		for _, a := range c.attempts {
			ran, err := s.run(t.Context(), a)
			if err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
			got += map[bool]string{true: "r", false: "s"}[ran]
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestFormatCanGrow(t *testing.T) {
	a := attempt{Options: Options{Period: named("day", time.UTC)}, asked: time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)}
	s := &service{}
	s.Text = []byte(`{"version":3,"later":1,"starts":[{"token":"t","period":"day","length":86400000000000,"asked":"2027-01-04T02:00:00Z",` +
		`"from":"2027-01-04T00:00:00Z","to":"2027-01-05T00:00:00Z","started":"2027-01-04T02:00:00Z","more":[2]}]}`)
	if ran, err := s.run(t.Context(), a); ran || err != nil {
		t.Errorf("the same day: ran %v, %v", ran, err)
	}
	a.asked = a.asked.Add(day)
	if ran, err := s.run(t.Context(), a); !ran || !strings.Contains(string(s.Text), `"later":1`) || !strings.Contains(string(s.Text), `"more":[2]`) {
		t.Errorf("the next day: ran %v, %v, and stored %s", ran, err, s.Text)
	}
	for text, want := range map[string]error{`{"version":4,"starts":{}}`: backend.ErrNewerFormat, `{}`: backend.ErrUnavailable, `[`: backend.ErrUnavailable} {
		s.Text = []byte(text)
		if ran, err := s.run(t.Context(), a); ran || !errors.Is(err, want) || string(s.Text) != text {
			t.Errorf("%s: ran %v, %v, and stored %s", text, ran, err, s.Text)
		}
	}
}
