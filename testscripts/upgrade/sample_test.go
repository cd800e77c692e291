package upgrade

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/internal/boottime"
)

// sample is all that a release has stored in a service, and what that release said about it.
type sample struct {
	Began   time.Time     `json:"began"`
	Took    time.Duration `json:"took"`
	Uptime  time.Duration `json:"uptime,omitempty"` // at Began, if stored times count from the boot
	Checks  []string      `json:"checks"`           // of dlock doctor
	Fence   uint64        `json:"fence"`            // the last fencing token of the lock "finished"
	Locks   []lock        `json:"locks"`
	Entries []entry       `json:"entries"`
}

// entry is a file, key, node, object or SQL statement.
type entry struct {
	Server int      `json:"server,omitempty"`
	Kind   string   `json:"kind,omitempty"`
	Key    string   `json:"key,omitempty"`
	Value  string   `json:"value,omitempty"`
	Items  []string `json:"items,omitempty"`
	Flags  uint64   `json:"flags,omitempty"`
	Lease  string   `json:"lease,omitempty"` // the session or lease that it belongs to
	TTL    int64    `json:"ttl_ms,omitempty"`
}

const (
	sampleTTL     = 10 * time.Minute
	sampleCron    = "30 2 * * 1-5"
	sampleLogLine = "Datenträger voll"
	sampleNode    = "dlock-sessions"

	// sampleBoot replaces the boot ID in samples, so that their processes always belong to another machine.
	sampleBoot = "00000000-0000-4000-8000-00000000b007"
)

// sampleCheck prints the alarm for the lock "failed", unless the service remembers that it has done so.
var sampleCheck = []string{"inspect", "--check", "--notify", "cat", "failed"}

// sampleLintCheck is a script that does the same for a crontab with a broken line.
const sampleLintCheck = `printf '#!/bin/sh\necho "0 3 * * * dlock run --no-such-flag linted -- true"\n' >crontab; chmod +x crontab
PATH=$PWD:$PATH dlock inspect --check --lint --notify 'cat -' finished`

var modes = map[string]string{"exclusive": "-x", "shared": "-s", "slots": "--slots=2"}

// recordSample lets a release store a lock of each kind that it has.
func recordSample(t *testing.T, s service, r release, path string) {
	server := s.start(t)
	old := host{t, r.program(t), server.create(t, r.number)}
	v := sample{Began: time.Now().UTC()}
	if s.name == "file" {
		v.Uptime = time.Duration(boottime.Now())
	}
	ttl, reason := "--ttl="+sampleTTL.String(), `--reason=Größe "1"`
	names := []string{"finished", "failed"}
	v.Fence = old.fence("finished")
	old.want(3, "run", "failed", "-c", "exit 3")
	for _, flag := range []string{"once-per", "min-hold"} {
		if old.accepts("run", "--"+flag, sampleTTL.String(), reason, flag, "true") {
			names = append(names, flag)
		}
	}
	if old.accepts("run", "--cron", sampleCron, "cron", "echo", "ran") {
		names = append(names, "cron")
	}
	if old.accepts("run", "--sequence=42", "sequence", "true") { // the same release brought --log
		log := filepath.Join(t.TempDir(), "job.log")
		old.want(3, "run", "--once-per", sampleTTL.String(), "--log", log, "logged", "-c", "echo "+sampleLogLine+"; exit 3")
		names = append(names, "sequence", "logged")
	}
	if old.accepts("run", "--once-per", sampleTTL.String(), "--warn-after=1h", "warn-after", "true") {
		names = append(names, "warn-after")
	}
	if old.accepts("pause", "--for", sampleTTL.String(), "--allow-unknown", reason, "paused") { // the same release brought silences and marks
		old.want(busy, "run", "--cron", sampleCron, "paused", "true")
		old.want(0, "silence", "--for", sampleTTL.String(), reason, "paused")
		names = append(names, "paused")
	}
	old.accepts(sampleCheck...)
	if r.number >= 8 && !strings.Contains(old.shell(sampleLintCheck), "no-such-flag") { // 0.8.0 brought --lint
		t.Fatal("the check sent no alarm about the crontab")
	}
	for mode, flag := range modes {
		if old.accepts("acquire", ttl, reason, flag, "detached/"+mode) {
			old.start(mode, ttl, reason, flag).running()
			names = append(names, mode, "detached/"+mode)
		}
	}
	if r.number >= 9 { // since 0.9.0, a step leaves a lock-delay on Consul
		token := strings.TrimSpace(old.want(0, "acquire", ttl, reason, "detached/stepped"))
		old.want(0, "run", "--token", token, "detached/stepped", "true")
		names = append(names, "detached/stepped")
	}
	if r.number >= 12 && s.name == "consul" { // 0.12.0 brought node=
		host{t, old.program, old.url + "?node=" + sampleNode}.want(0, "acquire", ttl, reason, "detached/node")
		names = append(names, "detached/node")
	}
	if slices.Contains(names, "slots") {
		old.start("slots", ttl, modes["slots"]).running()
	}
	if slices.Contains(names, "slots") && (r.number == 1 || !s.noQueue) { // only the first release had a queue on Redlock
		old.start("exclusive", ttl, "--reason=waiter")
		old.awaitWaiters("exclusive", 1)
	}
	slices.Sort(names)
	v.Locks, v.Entries = old.inspect(names...), server.dump(t, r.number)
	v.Took = time.Since(v.Began)
	v.Checks = old.checks()
	v.rewrite(t, strings.NewReplacer(boottime.BootID(), sampleBoot).Replace)
	writeFile(t, path, v.format(t))
}

// format returns JSON with one line for each lock and each entry.
func (s *sample) format(t *testing.T) string {
	first := regexp.MustCompile(`([\[,])(\{"(?:name|server|kind|key|value)"|"(?:checks|locks|entries)")`)
	return first.ReplaceAllString(toJSON(t, s), "$1\n$2") + "\n"
}

// loadSample reads a sample, and moves its times as if it had been recorded just now. Otherwise its leases would
// have ended. Fencing tokens that began as a time move along.
func loadSample(t *testing.T, path string) *sample {
	s := &sample{}
	check(t, json.Unmarshal([]byte(readFile(t, path)), s))
	began, uptime, took := s.Began, s.Uptime, s.Took
	age := time.Since(began.Add(took)).Truncate(time.Second)
	const longest = 40 * 24 * time.Hour // Redis keeps free locks for a month
	from := time.Duration(began.Add(-time.Minute).UnixNano())
	var shifts []shift
	for _, unit := range []time.Duration{time.Second, time.Millisecond, time.Microsecond} {
		shifts = append(shifts, shift{from, from + longest, age, unit})
	}
	if uptime != 0 {
		booted, longer := time.Duration(began.UnixNano())-uptime, time.Duration(boottime.Now())-uptime-took
		shifts = append(shifts,
			shift{uptime, uptime + took + sampleTTL, longer, time.Microsecond},
			shift{booted - time.Second, booted + time.Second, age - longer, time.Microsecond})
	}
	s.rewrite(t, func(text string) string {
		text = shiftNumbers(text, shifts)
		return regexp.MustCompile(`\b2\d{3}-\d\d-\d\d[T ]\d\d:\d\d:\d\d`).ReplaceAllStringFunc(text, func(date string) string {
			layout := time.DateOnly + date[10:11] + time.TimeOnly
			at, err := time.Parse(layout, date)
			check(t, err)
			return at.Add(age).Format(layout)
		})
	})
	return s
}

// shift moves the times between from and to that are written in its unit.
type shift struct{ from, to, by, unit time.Duration }

// shiftNumbers applies only the first shift that fits a number, because a Unix time in seconds looks like half an hour of
// uptime in microseconds.
func shiftNumbers(text string, shifts []shift) string {
	return regexp.MustCompile(`\b\d{9,}\b`).ReplaceAllStringFunc(text, func(digits string) string {
		n, _ := strconv.ParseInt(digits, 10, 64) // a number that is too large matches no unit
		for _, s := range shifts {
			if int64(s.from/s.unit) <= n && n <= int64(s.to/s.unit) {
				return strconv.FormatInt(n+int64(s.by/s.unit), 10)
			}
		}
		return digits
	})
}

// rewrite edits the sample as JSON text, so that the stored data and the expected values change alike.
func (s *sample) rewrite(t *testing.T, edit func(string) string) {
	text := edit(toJSON(t, s))
	*s = sample{}
	check(t, json.Unmarshal([]byte(text), s))
}

func toJSON(t *testing.T, v any) string {
	text, err := json.Marshal(v)
	check(t, err)
	return string(text)
}
