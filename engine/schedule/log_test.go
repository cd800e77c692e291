package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/dlock/dlock/internal/calendar"
)

func (a attempt) printing(lines ...string) attempt {
	a.log = Log{Path: "/home/ann/job.log", Lines: lines}
	return a
}

func TestStoredLogFits(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 7))
	word := func(most int) string {
		pieces := []string{"a", " b", "<", `"`, `\`, "ü", "語", "😀"}
		text := "x"
		for range random.IntN(1 + random.IntN(most)) {
			text += pieces[random.IntN(len(pieces))]
		}
		return text
	}
	for range 300 {
		log := Log{Path: word(200)}
		for range 1 + random.IntN(8) {
			log.Lines = append(log.Lines, word(150))
		}
		stored := log.trimmed()
		kept := stored.log().Lines
		if stored.size() > 1000 || len(kept) > 5 || len(kept) == 0 || !utf8.ValidString(stored.Lines+stored.Path) {
			t.Fatalf("%+v is stored in %d bytes as %+v", log, stored.size(), stored)
		}
		last := log.Lines[len(log.Lines)-len(kept):]
		if !slices.Equal(kept[1:], last[1:]) || !strings.HasPrefix(last[0], strings.TrimSuffix(kept[0], "…")) {
			t.Fatalf("%q are not the last of %q", kept, log.Lines)
		}
	}
}

func TestLogBelongsToOneRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		two := cronIn(t, "0 2 * * *", time.UTC)
		failed := two.at("2h").failing().printing("disk full")
		for name, c := range map[string]struct {
			later  []attempt
			shown  string
			stored bool
		}{
			"it is the last run":    {nil, "disk full", true},
			"a run by hand":         {[]attempt{{asked: mondayPlus("3h"), exit: 1, log: Log{Path: "x", Lines: []string{"by hand"}}}}, "disk full", true},
			"a success":             {[]attempt{two.at("26h").printing("fine")}, "", false},
			"a failure":             {[]attempt{two.at("26h").failing().printing("no route")}, "no route", false},
			"a failure without log": {[]attempt{two.at("26h").failing()}, "", false},
			"a crash":               {[]attempt{two.at("26h").unfinished()}, "", true},
			"another schedule":      {[]attempt{cronIn(t, "0 * * * *", time.UTC).at("26h")}, "", false},
		} {
			s := &service{}
			s.mustRun(t, append([]attempt{failed}, c.later...)...)
			shown := ""
			if log := s.onlyJob(t, "26h1m").Log; log != nil {
				shown = strings.Join(log.Lines, "\n")
			}
			if stored := strings.Contains(string(s.Text), "disk full"); shown != c.shown || stored != c.stored || strings.Contains(string(s.Text), "fine") {
				t.Errorf("%s: shows %q, and has stored %s", name, shown, s.Text)
			}
		}
	})
}

// A PostgreSQL database in LATIN1 refuses other characters.
func TestLogIsStoredInASCII(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{}
		s.mustRun(t, cronIn(t, "0 2 * * *", time.UTC).at("2h").failing().printing("✗ 失敗 😀"))
		if lines := s.onlyJob(t, "3h").Log.Lines; utf8.RuneCount(s.Text) != len(s.Text) || !slices.Equal(lines, []string{"✗ 失敗 😀"}) {
			t.Errorf("%s gives %q", s.Text, lines)
		}
	})
}

func TestLogIsNotShownWithAStartThatFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		two, s := cronIn(t, "0 2 * * *", time.UTC), &service{}
		s.mustRun(t, two.at("2h").failing().printing("disk full"))
		if err := s.job(two.at("26h")).Unstarted(t.Context(), 127, false); err != nil {
			t.Fatal(err)
		}
		if job := s.onlyJob(t, "26h1m"); job.Unstarted == nil || job.Log != nil {
			t.Errorf("the job is %+v", job)
		}
	})
}

// However many jobs share a lock, the record keeps the same starts and notes with logs as without.
func TestLogsGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain, logged := &service{}, &service{}
		for i := range 36 {
			n := 1 + i%(1+i/3)
			a := attempt{Options: Options{Period: calendar.Every(time.Duration(n) * time.Minute)}, command: fmt.Sprint(n), asked: monday.Add(time.Duration(i) * time.Hour), exit: 1}
			plain.mustRun(t, a)
			logged.mustRun(t, a.printing(strings.Repeat("x", 400)))
			rec, _ := decode(logged.Text)
			rec.dropLogs()
			if text, _ := rec.encode(); string(text) != string(plain.Text) {
				t.Fatalf("after %d runs, the logs have taken room:\n%s\n%s", i+1, logged.Text, plain.Text)
			}
		}
	})
}

func TestOtherZoneIsReportedForEightDays(t *testing.T) {
	utc, berlin, s := cronIn(t, "0 2 * * *", time.UTC), cronIn(t, "0 2 * * *", zone(t, "Europe/Berlin")), &service{host: "web2"}
	s.mustRun(t, berlin.at("1h"))
	if ran, _ := s.run(t.Context(), berlin.at("1h1m")); ran || s.onlyJob(t, "1h2m").OtherZone != nil {
		t.Errorf("a skip in the same zone has stored %s", s.Text)
	}
	if ran, _ := s.run(t.Context(), utc.at("2h")); ran {
		t.Fatal("the job ran twice")
	}
	s.mustRun(t, berlin.at("25h"))
	if seen := s.onlyJob(t, "193h").OtherZone; seen == nil || seen.Host != "web2" || seen.Ago != 191*time.Hour {
		t.Errorf("after almost eight days: %+v", seen)
	}
	if seen := s.onlyJob(t, "194h").OtherZone; seen != nil {
		t.Errorf("after eight days: %+v", seen)
	}
}
