package lint

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const rootsJob = "0 2 * * * root dlock run j job\n"

// debianWith returns a host with these files in Etc. Its crontab program prints the file "personal".
func debianWith(t *testing.T, files map[string]string) Host {
	etc := filepath.Join(t.TempDir(), "etc")
	t.Setenv("PATH", etc+"/bin")
	defaults := map[string]string{
		"os-release": "ID=debian\n", "passwd": "root:x:0:0::/:\nshop:x:9:9::/:\ntime:x:8:8::/:\n", "nsswitch.conf": "passwd: files systemd # ldap\n",
		"personal": "", "bin/crontab": "#!/bin/sh\nexec /bin/cat \"${0%/*}/../personal\"\n",
	}
	for _, set := range []map[string]string{defaults, files} {
		for name, text := range set {
			path := filepath.Join(etc, name)
			if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.Chmod(etc+"/bin/crontab", 0o700); err != nil {
		t.Fatal(err)
	}
	return Host{Etc: etc, Timeout: time.Hour, AllUsers: true}
}

func lintAsRoot(t *testing.T, h Host) Report {
	t.Helper()
	tables, failures := h.Tables("root")
	if len(failures) > 0 {
		t.Error(failures)
	}
	return plainLinter(t).Check(tables...)
}

func TestLinesThatDisableTheirFile(t *testing.T) {
	for want, lines := range map[string][]string{
		"": {
			"0 0 31 2 * root x", "0 22-2 * * FRI-mon shop x", "*/90 007 * * 1#2 root x", "0~5 * * * * root x", "@reboot time x", "@daily root ",
			"A=b # c", `"A B" = 'c' `, "A=it's", "A=" + strings.Repeat("x", 2000), "# dlock-lint: ignore\nnonsense",
		},
		"no valid minute":           {"60 * * * * root x", "5/10 * * * * root x", "*/0 * * * * root x", "1, * * * * root x", "~ * * * * root x", "  more"},
		"no valid hour":             {"0 24 * * * root x", "0 1-24 * * * root dlock inspect"},
		"no valid day of the month": {"0 0 0 * * root x", "0 0 L * * root x", "0 0"},
		"no valid day of the week":  {"0 0 * * root x", "0 0 * * ? root x"},
		"isn't a schedule":          {"@Daily root x", "@nightly root x"},
		"starts with a -":           {"-0 0 * * * root x"},
		"more than five":            {"0 0 * * * * root x"},
		"has no user":               {"@daily /bin/x", "@daily cd /srv", "@daily nice x", "@daily tidy --old", "@daily"},
		"isn't a user on this host": {"@daily php x", "0 2 * * * ann dlock run k job"},
		"its user or its command":   {"@daily root"},
		"text after its quotes":     {`MAILTO="" # nobody`, `A="b`, `A="b":"c"`},
		"the command is longer":     {"@daily root  " + strings.Repeat("x", longestCommand)},
		"the variable is longer":    {`A="` + strings.Repeat("x", 2000) + `"`},
		"more than 10,000 lines":    {strings.Repeat("\n", maxLines) + "A=b"},
	} {
		for _, line := range lines {
			report := lintAsRoot(t, debianWith(t, map[string]string{"cron.d/shop": rootsJob + line + "\n"}))
			expect(t, report, want)
			if t.Failed() || (want != "" && report.Findings[0].IsError()) {
				t.Fatalf("%.80q: %v", line, report.Findings)
			}
		}
	}
}

func TestLinesThatOtherHostsAccept(t *testing.T) {
	for _, files := range []map[string]string{
		{"crontab": rootsJob + "@daily ann x\n", "nsswitch.conf": "passwd: files sss\n"},
		{"crontab": rootsJob + "@daily ann x\n", "passwd": "+::::::\n"},
		{"crontab": rootsJob + "@daily ann x\n", "userdb/ann.user": ""},
		{"crontab": rootsJob + "-~ * * * * root x\n", "os-release": "ID=fedora\n"},
		{"crontab": rootsJob, "cron.d/without-dlock": "0 24 * * * x\n"},
	} {
		expect(t, lintAsRoot(t, debianWith(t, files)), "")
	}
}

func TestPipesAndHardLinksInCronD(t *testing.T) {
	h := debianWith(t, map[string]string{"cron.d/shop": rootsJob})
	if err := cmp.Or(syscall.Mkfifo(h.Etc+"/cron.d/pipe", 0o600), os.Link(h.Etc+"/cron.d/shop", h.Etc+"/original")); err != nil {
		t.Fatal(err)
	}
	expect(t, lintAsRoot(t, h), "shop:1: warning: the file has another hard link")
}

func TestCopyOfThePersonalCrontab(t *testing.T) {
	const job = "0 2 * * * dlock run j job\n"
	for _, c := range []struct{ personal, copy, want string }{
		{job, job, ""},
		{job + "@daily shop --tidy\n", job + "@daily shop --tidy\n", ""},
		{"# a\\r\n" + job, "# a\r\n" + job, "root's crontab:1: warning: the file has Windows"},
		{"", job, "shop:1: error: the line has no user"},
		{job, job + "@daily tidy\n", "shop:1: error|shop:2: warning"},
		{rootsJob + "@daily /x\n", rootsJob + "@daily /x\n", "starts with a user name|shop:2: warning"},
	} {
		expect(t, lintAsRoot(t, debianWith(t, map[string]string{"personal": c.personal, "cron.d/shop": c.copy})), c.want)
	}

	h := debianWith(t, map[string]string{"personal": job, "cron.d/shop": job})
	if named, err := h.ReadFile(h.Etc + "/cron.d/shop"); err != nil || named.Format != UserFormat {
		t.Errorf("as a FILE, the copy has format %d: %v", named.Format, err)
	}
	h = debianWith(t, map[string]string{"bin/crontab": "#!/bin/sh\nexit 1\n", "cron.d/shop": job})
	if tables, failures := h.Tables("root"); len(tables) > 0 || len(failures) != 1 {
		t.Errorf("without an answer from crontab: %v, %v", tables, failures)
	}
}

func TestCarriageReturnsAsCrontabListsThem(t *testing.T) {
	for end, want := range map[string]string{`2>&1\r`: "CRLF", `a\r\r`: "CRLF", `| tr -d '\r'`: "", `| tr -d \\r`: ""} {
		expect(t, lintAsRoot(t, debianWith(t, map[string]string{"personal": "0 2 * * * dlock run j job " + end + "\n"})), want)
	}
}

func TestExecutableCrontab(t *testing.T) {
	const warning = "warning: the file is executable"
	for release, want := range map[string]string{"ID=rocky": warning, "ID=amzn": warning, "ID=debian": "", "ID=linuxmint\nID_LIKE=ubuntu": ""} {
		for name, mode := range map[string]os.FileMode{"crontab": 0o700, "cron.d/shop": 0o755, "cron.d/odd": 0o641} {
			h := debianWith(t, map[string]string{"os-release": release, name: rootsJob})
			expect(t, lintAsRoot(t, h), "")
			if err := os.Chmod(filepath.Join(h.Etc, name), mode); err != nil {
				t.Fatal(err)
			}
			expect(t, lintAsRoot(t, h), want)
		}
	}
}

// Debian's cron doesn't read a file that it has refused until the file changes.
func TestHintForMissingUserTouchesTheFile(t *testing.T) {
	found := lintAsRoot(t, debianWith(t, map[string]string{"cron.d/shop": "0 2 * * * ann dlock run j job\n"})).Findings
	if len(found) != 1 || !strings.Contains(found[0].Hint, "touch the file") {
		t.Errorf("got %+v", found)
	}
}
