package upgrade

import (
	"strings"
	"testing"
)

// testNewFields lets a release rewrite records that have the last lines of a job, and the numbers of --sequence.
func testNewFields(t *testing.T, old, url string) {
	before, now := host{t, old, url}, host{t, today, url}
	job := []string{"run", "--cron=0 0 29 2 */7", "--retry-failed", "logged", "-c", "echo error: disk full; yes импортирована запись клиента | head -9; exit 3"}
	now.want(3, append([]string{"run", "--log=job.log"}, job[1:]...)...)
	before.want(1, "inspect", "--check", "logged")
	before.want(0, "run", "--supersede", "logged", "true")
	if !strings.Contains(now.want(0, "inspect", "logged"), "disk full") {
		t.Error("the release has dropped the last lines")
	}
	before.want(3, job...)
	if shown := now.want(0, "inspect", "--json", "logged"); strings.Contains(shown, "disk full") {
		t.Errorf("the release's run is shown with the lines of an earlier one:\n%s", shown)
	}

	now.want(0, "run", "--supersede", "--sequence=42", "numbered", "true")
	before.want(0, "run", "--supersede", "numbered", "true")
	now.want(lost, "run", "--sequence=41", "numbered", "true")
}

// testOldTurn checks that the turn of a release does not inherit the number of the turn before it.
func testOldTurn(t *testing.T, old, url string) {
	before, now := host{t, old, url}, host{t, today, url}
	holder := now.start("numbered").running()
	higher := now.start("numbered", "--supersede", "--sequence=50")
	now.awaitWaiters("numbered", 1)
	plain := before.start("numbered", "--supersede")
	higher.exits(lost)
	lower := now.start("numbered", "--supersede", "--sequence=43")
	plain.exits(lost)
	holder.end()
	lower.running().end()
}
