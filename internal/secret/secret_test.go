package secret

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlock/dlock/internal/text"
)

func TestHide(t *testing.T) {
	for _, url := range []string{
		"redis://:hunter2@db",
		"redis://me:hun/ter@2@db",
		`redis://:it's "hunter2" \ ü@db`,
		"redis://db?outage=2m&Password=hunter2",
	} {
		for message, want := range map[string]string{
			url + ": not found":             "redis://…: not found",
			fmt.Sprintf("unknown %q.", url): `unknown "redis://…".`,
			text.ShellQuote(url + " x"):     "'redis://… x'",
		} {
			if got := Hide(message, "run", "--url="+url); got != want {
				t.Errorf("Hide(%q) = %q, want %q", message, got, want)
			}
		}
	}
}

func TestHideURLThatContinuesAnother(t *testing.T) {
	const short, long = "etcd://db?password=hunter", "etcd://db?password=hunter2"
	if got := Hide(long, short, long); got != "etcd://…" {
		t.Errorf("got %q", got)
	}
}

func TestHideKeepsWordsWithoutSecret(t *testing.T) {
	for _, word := range []string{"nightly", "me:job@web1", "s3://bucket/report?v=1", "ssh://me@web1:22", "redis://db:6379?password_file=/etc/p"} {
		if got := Hide(word, word); got != word {
			t.Errorf("Hide(%q) = %q", word, got)
		}
	}
}

func TestHidingKeepsTheCause(t *testing.T) {
	for line, want := range map[string]string{
		`Get "https://api.example/v1?token=x": timeout`:            `Get "https://api.example/…": timeout`,
		"cannot reach 'postgres://ann:x@[::1]:5432/shop': refused": "cannot reach 'postgres://[::1]:5432/…': refused",
		"403 for /v1/orders?key=x (expired)":                       "403 for /v1/orders?… (expired)",
		"Command '['mysqldump', '-px', 'shop']' returned 2":        "Command '['mysqldump', …]' returned 2",
	} {
		if got := HideInOutput(line); got != want {
			t.Errorf("%s becomes %s, want %s", line, got, want)
		}
	}
}

func TestHideInOutput(t *testing.T) {
	for _, line := range []string{
		"+ PGPASSWORD=hunter2 psql", "+ export MYSQL_PWD='hunter2'", "AWS_SECRET_ACCESS_KEY=hunter2", "API_KEY = hunter2", "restic --password=hunter2",
		`{"password": "hunter2"}`, "> Authorization: Bearer hunter2", "GET https://example.org/?token=hunter2 failed", "dial 'redis://:hunter2@db': refused",
		"+ SECRET_KEY_BASE=hunter2", "DB_PASSWORD_PROD=hunter2", "PASS2=hunter2", "DB_PW=hunter2", "+ git clone https://hunter2@example.org/x",
		"+ curl -u admin:hunter2 example.org", "+ tool --password hunter2", "+ mysqldump -u root -phunter2 shop", "+ DBPW=hunter2",
		"['curl', '-u', 'backup:hunter2']", `["tool","--password","hunter2"]`, "('mysqldump', '-phunter2')", `"tool" "--token" "hunter2"`,
		"['curl', '-H', 'X-Api-Key: hunter2']", "['sshpass', '-p', 'hunter2']", "+ redis-cli -a hunter2", "+ mysql '-phunter2!'",
		"spawnargs: [ '-u', 'backup', '-phunter2' ]", "['-phunter2', '--password', 'x']", "['a', 'b'] TOKEN=hunter2", "{'Authorization': 'Bearer hunter2'}",
		"with url: /bot1:hunter2/send", "Saving to: ‘feed?sig=hunter2’", `https:\/\/h\/hunter2`, "redis://me:a@hunter2/b@db", "redis://me:hunter2#@db",
		`https://h?token="hunter2"`, "https://h/a@hunter2/b", "https://h?sig=a@hunter2", "jdbc:sqlserver://db;password=hunter2", "postgres:///shop?password=hunter2",
		"+ curl -H 'PRIVATE-TOKEN: hunter2' example.org", `body: "{\"token\":\"hunter2\"}"`,
	} {
		if got := HideInOutput(line); strings.Contains(got, "hunter2") {
			t.Errorf("%s becomes %s", line, got)
		}
	}
	for _, line := range []string{
		"Access denied for user 'ann' (using password: YES)", "password authentication failed", "curl: https://example.org:8443: 403 for ann@example.org",
		"duplicate key (id)=(5)", "passed=3 failed=1 author=ann", `Load key "/home/app/.ssh/backup_key": bad permissions`,
		"cp: cannot stat '/run/secrets/db_password': No such file or directory", "sh: apt-key: not found", "mysql -P3307 --port=3307",
		"no page for page_token=2", "ssh -o PasswordAuthentication=no failed", "Command '['mkdir', '-p', 'x']' failed", "is /srv mounted?",
		"option '--password' requires an argument", "cannot import file:///srv/app/job.mjs",
	} {
		if got := HideInOutput(line); got != line {
			t.Errorf("%s becomes %s", line, got)
		}
	}
}
