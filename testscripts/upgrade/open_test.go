package upgrade

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
)

// testSample puts what a release has stored into a server. Today's dlock must show it as that release did, respect
// its holders, accept its tokens and continue its fencing tokens.
//
// With -record, the release itself takes this test. That proves that the restored sample is complete.
func testSample(t *testing.T, s service, server store, r release) {
	path, program := r.file(s.name+".json"), today
	if mustRecord(path) {
		recordSample(t, s, r, path)
	}
	if *record {
		program = r.program(t)
	}
	url := server.create(t, r.number)
	v := loadSample(t, path)
	server.restore(t, r.number, v)

	h := host{t, program, url}
	if r.number >= 6 { // 0.6.0 brought --notify
		if message := h.want(0, sampleCheck...); message != "" {
			t.Errorf("the check has forgotten its alarm, and sends:\n%s", message)
		}
	}
	if r.number >= 8 { // 0.8.0 brought --lint
		message := h.shell(sampleLintCheck)
		aboutThisHost := strings.Contains(message, "/etc/cron") && !strings.Contains(message, "no-such-flag")
		if message != "" && !aboutThisHost {
			t.Errorf("the check has forgotten its alarm about the crontab, and sends:\n%s", message)
		}
	}
	listed := h.inspect()
	for _, want := range v.Locks {
		t.Run(want.Name, func(t *testing.T) {
			h := host{t, program, url}
			var got lock
			if i := slices.IndexFunc(listed, func(l lock) bool { return l.Name == want.Name }); i >= 0 {
				got = listed[i]
			} else if got = h.inspect(want.Name)[0]; want.State == "held" || want.LastRun != nil {
				t.Error("inspect does not list the lock")
			}
			if got, want := toJSON(t, s.lasting(got, want)), toJSON(t, s.lasting(want, want)); got != want {
				t.Errorf("inspect shows\n%s\nbut %s showed\n%s", got, r, want)
			}
			if want.Name == "finished" && !s.revisions {
				// On Redlock, the first release could show a higher number than any holder had got.
				if got.Fence != v.Fence && got.Fence != want.Fence {
					t.Errorf("inspect shows the fencing token %d, but the last run had %d", got.Fence, v.Fence)
				}
				got.Fence = v.Fence
			}
			useLock(h, want, got.Fence)
		})
	}
	checks := h.checks()
	for _, name := range v.Checks {
		if !slices.Contains(checks, name) {
			t.Errorf("doctor has lost the check %q; it has %q", name, checks)
		}
	}
}

// lasting returns the part of l that must be equal to what the release showed.
func (s service) lasting(l, showed lock) lock {
	if s.liveWaiters || s.noQueue {
		l.Waiters = nil
	}
	if s.revisions || showed.Fence == 0 || showed.State == "free" {
		l.Fence = 0
	}
	l.Holders = slices.SortedFunc(slices.Values(l.Holders), func(a, b party) int { return cmp.Compare(a.Token, b.Token) })
	l.Holders = slices.DeleteFunc(l.Holders, func(h party) bool {
		return h.Owner.Kind == "foreign" && h.Owner.PID == os.Getpid() // this test has the holders' file locks
	})
	for i := range l.Holders {
		h := &l.Holders[i]
		if s.revisions {
			h.Fence = 0
		}
		if h.Tail {
			h.Owner.Kind = "" // what --min-hold leaves was a run, and is a detached lock today
		}
	}
	return l
}

// useLock does with a restored lock what its users would do next.
func useLock(h host, l lock, fence uint64) {
	if l.Name == "cron" && !strings.Contains(h.want(0, "inspect", "--json", l.Name), sampleCron) {
		h.t.Error("the job has lost its schedule")
	}
	if l.Name == "logged" && !strings.Contains(h.want(0, "inspect", l.Name), sampleLogLine) {
		h.t.Error("the job has lost its log lines")
	}
	if l.Name == "sequence" {
		h.want(lost, "run", "--sequence=41", l.Name, "true")
	}
	if l.Name == "paused" {
		usePause(h, l.Name)
		l.State = "free"
	}
	isJob := l.Name == "once-per" || l.Name == "cron" || l.Name == "warn-after"
	if isJob && h.want(0, "run", "--once-per", sampleTTL.String(), l.Name, "echo", "ran") != "" {
		h.t.Error("the job ran twice in its period")
	}
	if l.State == "held" {
		h.want(busy, "run", "-n", l.Name, "true")
		if l.Name == "slots" {
			h.want(busy, "run", "-n", modes["slots"], l.Name, "true")
		}
		if !strings.HasPrefix(l.Name, "detached/") {
			return
		}
		h.want(0, "renew", "--ttl=20m", l.Name, l.Holders[0].Token)
		h.want(busy, "run", "-n", l.Name, "true")
		h.want(0, "release", l.Name, l.Holders[0].Token)
	}
	if next := h.fence(l.Name); next <= fence {
		h.t.Errorf("the fencing token %d follows %d", next, fence)
	}
}

// usePause ends a restored pause, whose job has a skipped start and a silence.
func usePause(h host, name string) {
	shown := h.want(0, "inspect", name)
	for _, want := range []string{"paused by", "silenced by", "skipped"} {
		if !strings.Contains(shown, want) {
			h.t.Errorf("inspect doesn't say %q:\n%s", want, shown)
		}
	}
	h.want(busy, "run", "-n", name, "true")
	if said := h.want(0, "resume", name); !strings.Contains(said, "dlock rerun "+name) {
		h.t.Errorf("resume doesn't offer the skipped run:\n%s", said)
	}
}
