package upgrade

import (
	"regexp"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

var nothingNew = regexp.MustCompile(`(?m)histories copied .*: 0(;|$)`)

// TestCopyOfSamples copies what each release has stored to a directory, and from there to the same service. In "make test-all",
// the latest release reads the result, and otherwise today's dlock does. Files get the earlier samples in "make test-all", and
// servers only with -all.
func TestCopyOfSamples(t *testing.T) {
	t.Parallel()
	for _, s := range services {
		if s.liveHolders || (s.name != "file" && !integration.All) {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			server, list, reader := s.start(t), releases(t), today
			if integration.All {
				reader = list[len(list)-1].program(t)
			}
			sampled := s.sampled(t)
			if withEarlier := *all || (s.name == "file" && integration.All); !withEarlier {
				sampled = sampled[len(sampled)-1:]
			}
			for _, r := range sampled {
				t.Run(r.String(), func(t *testing.T) {
					from, v := server.create(t, r.number), loadSample(t, r.file(s.name+".json"))
					server.restore(t, r.number, v)
					between, to := "file://"+t.TempDir(), server.create(t, len(list)+r.number)
					host{t, today, from}.want(busy, "copy", between) // each sample has holders
					if _, _, said := (host{t, today, from}).try("copy", "-v", between); !nothingNew.MatchString(said) {
						t.Errorf("a second copy should change nothing:\n%s", said)
					}
					if r.number == 1 { // 0.1.0 stored no runs
						host{t, today, between}.want(usage, "copy", to)
						return
					}
					host{t, today, between}.want(0, "copy", to)
					readCopy(host{t, reader, to}, v)
				})
			}
		})
	}
}

// readCopy does with each job of a sample what its users would do after a move.
func readCopy(h host, v *sample) {
	for _, l := range v.Locks {
		switch l.Name {
		case "sequence":
			h.want(lost, "run", "--sequence=41", l.Name, "true")
			h.want(0, "run", "--sequence=43", l.Name, "true")
		case "logged":
			if found := h.want(1, "inspect", "--check", l.Name); !strings.Contains(found, "exit code 3") {
				h.t.Errorf("the check has lost a failure:\n%s", found)
			}
		case "once-per", "cron", "warn-after":
			if h.want(0, "run", "--once-per", sampleTTL.String(), l.Name, "echo", "ran") != "" {
				h.t.Errorf("%s ran twice in its period", l.Name)
			}
		default:
			if h.want(0, "run", "-n", "--once-per", sampleTTL.String(), l.Name, "echo", "ran") == "" && l.LastRun == nil {
				h.t.Errorf("%s was skipped, although it has never run", l.Name)
			}
		}
	}
}
