package testscripts

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// blocksBelow returns the commands of each block in the section with a heading, after the block's variables.
func blocksBelow(t *testing.T, page, heading string) (scripts []string) {
	t.Helper()
	for _, b := range codeBlocks(read(t, page)) {
		if b.language != "text" && b.language != "console" && strings.Contains(b.prose, "# "+heading+" ") {
			scripts = append(scripts, b.exports()+strings.Join(commandLines(b.language, b.text), "\n")+"\n")
		}
	}
	if len(scripts) == 0 {
		t.Fatalf("%s has no block below %q", page, heading)
	}
	return scripts
}

// meanwhile puts commands where a recipe has a comment that stands for the user's work.
func meanwhile(t *testing.T, recipe, commands string) string {
	t.Helper()
	comment := regexp.MustCompile(`(?m)^# .*$`)
	if !comment.MatchString(recipe) {
		t.Fatalf("no comment in:\n%s", recipe)
	}
	return comment.ReplaceAllLiteralString(recipe, commands)
}

// expectBusy returns a script that fails unless the command finds its lock busy.
func expectBusy(command string) string {
	return fmt.Sprintf("code=0; %s || code=$?; [ $code = 75 ]\n", command)
}

func TestRecipePausesAllJobs(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, `: >"$DLOCK_NAME.ran"`)
	blocks := blocksBelow(t, "../docs/operating.md", "Pause all jobs at once")
	crontab, pause := withServices(t, dir, blocks[0]), blocks[1]
	var refused strings.Builder
	for _, job := range submatches(crontab, `(?m)^(dlock .*)`) {
		refused.WriteString(expectBusy(job))
	}
	paste(t, dir, dir, meanwhile(t, pause, refused.String())+crontab+"ls nightly.ran report.ran")
}

// TestRecipeReplacesFlock checks that the jobs which shared a lock file hold a common lock after the conversion.
func TestRecipeReplacesFlock(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, `if dlock inspect --quiet shop-db; then echo "$DLOCK_NAME" >>"$TRACE"; fi`)
	crontab := withServices(t, dir, blocksBelow(t, "../docs/cron.md", "Convert an existing crontab")[0])
	paste(t, dir, dir, "export TRACE=\"$PWD/trace\"\n"+crontab)
	if got := read(t, filepath.Join(dir, "trace")); got != "backup\nrestore\n" {
		t.Errorf("the common lock was held by %q", got)
	}
}

// TestRecipeRollsBackBeforeTheQueue starts the rollback while one build is deploying and the next is waiting.
func TestRecipeRollsBackBeforeTheQueue(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, `echo "${2:-v$CI_PIPELINE_ID}" >>deployed
		until [ -e finish ]; do sleep 0.1; done`)
	blocks := blocksBelow(t, "../docs/ci.md", "Roll back")
	build := strings.TrimSpace(blocks[0])
	rollback := meanwhile(t, blocks[1], "has_waiter freeze; echo resumed >>deployed")
	paste(t, dir, dir, `
		has_waiter() { until dlock inspect --json "$1" | grep -q waiting_seconds; do kill -0 "$last"; sleep 0.1; done; }
		CI_PIPELINE_ID=42; `+build+` &
		until [ -e deployed ]; do kill -0 $!; sleep 0.1; done
		CI_PIPELINE_ID=43; `+build+` &
		last=$!
		has_waiter deploy-production
		(has_waiter freeze; : >finish) &
		`+rollback+"wait")
	if got := read(t, filepath.Join(dir, "deployed")); got != "v42\nv41\nresumed\nv43\n" {
		t.Errorf("deployed %q", got)
	}
}

func TestRecipesRejectBrokenCrontab(t *testing.T) {
	t.Parallel()
	for _, recipe := range blocksBelow(t, "../docs/ci.md", "Check a crontab before you deploy it") {
		dir := standIns(t)
		const addBrokenLine = "echo '@daily dlock run --no-such-flag job -- work' >>app.cron\n"
		out, err := shell(dir, dir, addBrokenLine+withServices(t, dir, recipe)).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "1 error") {
			t.Errorf("%v\n%s%s", err, recipe, out)
		}
	}
}

func TestInstallPageNamesGoVersion(t *testing.T) {
	want := printed(t, "../go.mod", `(?m)^go (\S+)`)
	got := submatches(read(t, "../docs/install.md"), `Go (\S+) or later`)
	if !slices.Equal(slices.Compact(got), []string{want}) {
		t.Errorf("install.md asks for Go %q, but go.mod for %s", got, want)
	}
}

// TestRecipeRecordsARunByHand checks that nobody is told to repeat work that was done during an outage.
func TestRecipeRecordsARunByHand(t *testing.T) {
	t.Parallel()
	dir := emptyDir(t)
	record := blocksBelow(t, "../docs/operating.md", "When the lock service is down")[0]
	paste(t, dir, dir, withServices(t, dir, `export DLOCK_BACKEND_FILE=/etc/dlock/backend
		dlock run --cron '0 2 * * *' invoices -- false || true
		dlock inspect --owed | grep 'rerun invoices'
		`+record+`dlock inspect --owed | grep 'no run is owed'
		dlock run --retry-failed --cron '0 2 * * *' invoices -- false`))
}

func TestRecipeRetriesUntilASuccess(t *testing.T) {
	t.Parallel()
	dir := standInsThatRun(t, `echo try >>tries; [ "$(wc -l <tries)" -gt 1 ]`)
	start := withServices(t, dir, blocksBelow(t, "../docs/cron-recipes.md", "Retry a job that sometimes fails")[0])
	paste(t, dir, dir, "set +e\n"+strings.Repeat(start, 3))
	if got := read(t, filepath.Join(dir, "tries")); got != "try\ntry\n" {
		t.Errorf("three starts made these tries: %q", got)
	}
}

func TestRecipeSendsATestAlarm(t *testing.T) {
	t.Parallel()
	dir := emptyDir(t)
	const check = "dlock inspect --check --notify 'cat >>alarms'"
	recipe := blocksBelow(t, "../docs/monitoring.md", "Send a test alarm")[0]
	paste(t, dir, dir, meanwhile(t, recipe, check)+"grep 'demo: failed' alarms; [ $(dlock inspect | grep -c demo) = 0 ]")
}
