package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// checkers are hosts with the same command line, and so share one memory.
type checkers struct {
	hosts []host
	args  []string
}

// send lets each host check twice, and compares the counts in the subjects of their messages.
func (c checkers) send(t *testing.T, counts ...string) {
	t.Helper()
	var messages []string
	for _, h := range slices.Repeat(c.hosts, 2) {
		if message := h.want(0, append([]string{"inspect", "--check"}, c.args...)...); message != "" {
			messages = append(messages, message)
		}
	}
	if !slices.EqualFunc(messages, counts, func(m, count string) bool { return strings.HasPrefix(m, "dlock: "+count+" (") }) {
		t.Fatalf("the checks with %q sent %q, want %q", c.args, messages, counts)
	}
}

// testMixedChecks lets three hosts check one service, some with a release and some with today's dlock. It takes up to a minute,
// because a shorter period would count as missed on a busy machine.
func testMixedChecks(t *testing.T, old, url string) {
	before, now := host{t, old, url}, host{t, today, url}
	const frequent, rare = "mixed-frequent", "mixed-rare"
	runRare := func(h host, code int) {
		h.want(code, "run", "--cron=0 0 29 2 */7", "--retry-failed", rare, "-c", fmt.Sprint("exit ", code))
	}
	oneNew := checkers{[]host{before, now, before}, []string{"--notify=cat", frequent, rare}}
	oneOld := checkers{[]host{now, before, now}, []string{"--notify=cat -", frequent, rare}}
	each := func(step func(checkers)) { step(oneNew); step(oneOld) }
	onlyOld := func(c checkers) checkers { return checkers{[]host{before}, c.args} }

	now.want(0, "run", frequent, "true")
	now.want(0, "run", rare, "true")
	each(func(c checkers) { onlyOld(c).send(t, "now watching 2 jobs") })
	each(func(c checkers) { c.send(t) })

	runRare(now, 3)
	each(func(c checkers) { c.send(t, "1 new alarm") })
	runRare(before, 0)
	each(func(c checkers) { c.send(t, "1 recovered") })

	before.want(3, "run", "--cron=* * * * *", frequent, "-c", "exit 3")
	for now.want(0, "run", "--cron=* * * * *", frequent, "echo", "ran") == "" {
		time.Sleep(time.Second) // until the next period
	}
	each(func(c checkers) { c.send(t, "1 failed and recovered") })
	each(func(c checkers) { c.send(t) })

	upgradedLate := checkers{oneNew.hosts, []string{"--notify=cat", frequent}}
	onlyOld(upgradedLate).send(t, "now watching 1 job")
	upgradedLate.send(t)
}
