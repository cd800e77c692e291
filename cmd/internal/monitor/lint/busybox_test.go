package lint

import (
	"strings"
	"testing"
)

func TestWhichCallsLoseTheirService(t *testing.T) {
	const stock = "@daily run-parts /etc/daily;"
	script, shell := []string{"/bin/sh", "/bin/script"}, []string{"/bin/sh", "-c", "cd /srv && ./wrapper"}
	for _, c := range []struct {
		crontab string
		started []string
		want    bool
	}{
		{"SET;@daily dlock run j -- job", nil, true},
		{stock + "SET;@daily dlock run j -- job", nil, true},
		{"export SET;@daily dlock run j -- job", nil, true},
		{"export \t SET;@daily dlock run j -- job", nil, true},
		{"# export SET;@daily dlock run j -- job", nil, false},
		{stock + "SET;@daily dlock run $(echo j --) job >>log", nil, true},
		{stock + "SET;@daily dlock run j -- *", nil, true},
		{stock + "SET;@daily sh -c 'dlock run j -- job'", nil, true},
		{"SET;@daily script-that-executes-dlock", nil, true},
		{stock + "SET;@daily nice script", script, true},
		{stock + "SET;@daily cd /srv && ./wrapper", shell, true},
		{stock + "SET;@daily script", []string{"run-parts", "/etc/daily"}, false},
		{stock + "SET;@daily dlock run k -- job", nil, false},
		{"@daily dlock run j -- job;SET;@daily dlock run k -- job", nil, false},
		{"@daily script;SET;@daily dlock run k -- job", script, false},
		{"SET;@daily env -u DLOCK_BACKEND dlock run j -- job", nil, false},
		{"SET;@daily env -i dlock run j -- job", nil, false},
		{"SET;@daily env -i script", script, false},
		{"SET;@daily unset DLOCK_BACKEND && script", script, false},
		{`SET;DLOCK_BACKEND="";@daily dlock run j -- job`, nil, false},
		{"SET", nil, false},
	} {
		table := Table{Text: strings.NewReplacer("SET", "DLOCK_BACKEND=redis://h", ";", "\n").Replace(c.crontab)}
		if got := table.serviceOf([]string{"run", "j", "--", "job"}, c.started); (got.variable != "") != c.want {
			t.Errorf("%s: %q", c.crontab, got)
		}
	}
}

func TestCrontabDir(t *testing.T) {
	for commandLine, want := range map[string]string{
		"crond -f":                              "",
		"crond -f -l 8 -c /etc/crontabs":        "/etc/crontabs",
		"busybox crond -fc /srv/cron -d 0":      "/srv/cron",
		"/usr/sbin/crond -c/srv/cron -f":        "/srv/cron",
		"crond -f -L/var/log/c/cron.log":        "",
		"crond -c crontabs -L /proc/1/fd/1 -fS": "",
	} {
		if got := crontabDir(strings.Fields(commandLine)); got != want {
			t.Errorf("%s: %q", commandLine, got)
		}
	}
}
