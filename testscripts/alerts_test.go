//go:build full

package testscripts

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestAlerts gives promtool the rules of the manual, and the metrics of real jobs.
func TestAlerts(t *testing.T) {
	t.Parallel()
	rules := regexp.MustCompile("(?s)```text\n(groups:.*?)```").FindStringSubmatch(read(t, "../docs/monitoring.md"))[1]
	const job = "dlock run --once-per 1d nightly"
	const skip = "dlock pause --for 1d --allow-unknown zz-all; ! dlock run --cron '0 0 29 2 *' --also-shared zz-all rare true"
	for name, c := range map[string]struct {
		script string
		after  time.Duration
		want   []string
	}{
		"healthy":                  {job + " true; dlock run nightly false || :", time.Hour, nil},
		"readers hide it":          {job + " false || :; dlock run -s nightly true; dlock run --also nightly deploy true", time.Hour, []string{"JobFailedOrCrashed", "NoSuccessOnRecord"}},
		"crashed":                  {job + " -c 'kill -9 $PPID' || :; dlock run nightly true", time.Hour, []string{"JobFailedOrCrashed", "NoSuccessOnRecord"}},
		"a weekend":                {job + " true", 72 * time.Hour, nil},
		"missed":                   {job + " true; dlock run --once-per 0.1s other true; while dlock inspect --check; do :; done", time.Hour, []string{"JobMissed"}},
		"silenced":                 {job + " false || :; dlock silence --for 1d nightly", time.Hour, nil},
		"another is silenced":      {job + " false || :; dlock run other true; dlock silence --for 1d other", time.Hour, []string{"JobFailedOrCrashed", "NoSuccessOnRecord"}},
		"paused":                   {job + " true; dlock pause --for 1d nightly", time.Hour, nil},
		"skipped":                  {job + " true; " + skip + "; dlock resume zz-all", time.Hour, []string{"RunSkippedByPause"}},
		"skipped, still paused":    {job + " true; " + skip, time.Hour, nil},
		"skipped, but silenced":    {job + " true; " + skip + "; dlock resume zz-all; dlock silence --for 1d rare", time.Hour, nil},
		"skipped, but tried again": {job + " true; dlock pause --for 1d --allow-unknown other; ! dlock run -n --once-per day other true; dlock resume other", time.Hour, nil},
		"never tried again":        {job + " true; dlock pause --for 1d --allow-unknown other; ! dlock run -n --once-per month other true; dlock resume other", 2 * time.Hour, []string{"RunSkippedByPause"}},
		"pause lingers":            {job + " true; dlock pause --for 30m nightly", time.Hour, []string{"JobHangs"}},
		"hangs":                    {job + " true; dlock acquire --ttl 1d nightly", time.Hour, []string{"JobHangs"}},
		"short outage":             {"export DLOCK_BACKEND=file://$PWD/rules.yml", 2 * time.Minute, nil},
		"service down":             {"export DLOCK_BACKEND=file://$PWD/rules.yml", time.Hour, []string{"LockServiceDown", "NoSuccessOnRecord"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			put := func(name, text string) {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			put("rules.yml", rules)
			began := time.Now()
			paste(t, dir, dir, c.script+"\ndlock inspect --format prometheus >dlock.prom || :\npromtool check metrics <dlock.prom")
			put("test.yml", ruleTest(t, read(t, filepath.Join(dir, "dlock.prom")), began, c.after, c.want))
			paste(t, dir, dir, "promtool test rules test.yml")
		})
	}
}

// ruleTest returns a test in which the metrics stay the same, and exactly the wanted alerts fire at its end. promtool
// begins at the Unix time 0, so points in time are moved there.
func ruleTest(t *testing.T, metrics string, began time.Time, after time.Duration, want []string) string {
	type series struct {
		Series string `json:"series"`
		Values string `json:"values"`
	}
	var input []series
	for _, m := range regexp.MustCompile(`(?m)^(dlock_.*) (\S+)$`).FindAllStringSubmatch(metrics, -1) {
		value, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			t.Fatal(err)
		}
		if regexp.MustCompile(`_(start|until|due)_seconds`).MatchString(m[1]) {
			value -= float64(began.Unix())
		}
		if strings.HasPrefix(m[1], "dlock_lock_age_seconds") {
			value += 7 * 3600 // as if its holder had hung
		}
		input = append(input, series{m[1], fmt.Sprintf("%.0f+0x%.0f", value, after.Minutes())})
	}
	var samples []string
	for _, alert := range want {
		samples = append(samples, fmt.Sprintf(`{labels: '{alertname="%s"}', value: 1}`, alert))
	}
	inputJSON, _ := json.Marshal(input) // strings cannot fail
	return fmt.Sprintf(`rule_files: [rules.yml]
tests:
  - interval: 1m
    input_series: %s
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: %.0fm
        exp_samples: [%s]
`, inputJSON, after.Minutes(), strings.Join(samples, ", "))
}
