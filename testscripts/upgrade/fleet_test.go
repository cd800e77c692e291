package upgrade

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// testMixedFleet lets ten hosts with a release and ten with today's dlock act at the same moment.
func testMixedFleet(t *testing.T, old, url string) {
	hosts := []host{{t, old, url}, {t, today, url}}
	together := func(args ...string) string {
		outputs := make([]string, 20)
		var running sync.WaitGroup
		for i := range outputs {
			running.Go(func() {
				h := hosts[i%len(hosts)]
				code, stdout, stderr := h.try(args...)
				if code != 0 && code != busy { // on a loaded machine, the winner may be too slow to record its start
					t.Errorf("%s %v: exit code %d\n%s", h.program, args, code, stderr)
				}
				if strings.Contains(stderr, "crashed") {
					t.Errorf("%s takes a live run for a crashed one: %s", h.program, stderr)
				}
				outputs[i] = stdout
			})
		}
		running.Wait()
		return strings.Join(outputs, "")
	}
	cron := fmt.Sprintf("--cron=0 %d * * *", time.Now().UTC().Add(-12*time.Hour).Hour())
	for name, script := range map[string]string{"fleet-short": "echo ran", "fleet-long": "echo ran; sleep 2"} {
		hosts[0].want(0, "run", name, "true")
		if got := together("run", cron, "--time-zone=UTC", name, "-c", script); got != "ran" {
			t.Errorf("%s: the starts printed %q", name, got)
		}
	}

	check := []string{"inspect", "--check", "--notify=cat", "fleet-watched"}
	hosts[0].want(0, "run", "fleet-watched", "true")
	hosts[0].want(0, check...)
	hosts[0].want(1, "run", "fleet-watched", "false")
	if got := together(check...); strings.Count(got, "dlock: ") != 1 || !strings.Contains(got, "1 new alarm") {
		t.Errorf("the checks after a failure sent %q", got)
	}
	if got := together(check...); got != "" {
		t.Errorf("the next checks sent %q", got)
	}
}
