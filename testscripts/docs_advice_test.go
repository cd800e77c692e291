//go:build testall

package testscripts

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/text"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// These tests follow hints and the manual to the letter, on servers that also hold an application's data.

// doctorsHint returns the hint of one check.
func doctorsHint(t *testing.T, url, check string) string {
	t.Helper()
	dir := t.TempDir()
	out, err := shell(dir, dir, "dlock doctor --json -b "+text.ShellQuote(url)).Output()
	var report struct{ Checks []backend.Check }
	if json.Unmarshal(out, &report) == nil {
		for _, c := range report.Checks {
			if c.Name == check {
				return c.Hint
			}
		}
	}
	t.Fatalf("doctor has no check %q: %v\n%s", check, err, out)
	return ""
}

// advisedCommand returns the command that a refused run prints, from its first word to the end of the line.
func advisedCommand(t *testing.T, url, firstWord string) string {
	t.Helper()
	dir := t.TempDir()
	out, _ := shell(dir, dir, "dlock run -b "+text.ShellQuote(url)+" nightly -- true").CombinedOutput()
	command := regexp.MustCompile(firstWord + " .*").Find(out)
	if command == nil {
		t.Fatalf("no advice with %s in:\n%s", firstWord, out)
	}
	return string(command)
}

// useEveryPermission takes, awaits, lists and deletes locks.
func useEveryPermission(t *testing.T, url string) {
	t.Helper()
	dir := t.TempDir()
	paste(t, dir, dir, "export DLOCK_BACKEND="+text.ShellQuote(url)+`
		dlock run --once-per 1d nightly -- true
		dlock run --shared report -- true
		dlock inspect --check --notify cat
		dlock forget nightly
		dlock doctor`)
}

func TestEtcdGrantsCoverOnlyLocks(t *testing.T) {
	t.Parallel()
	hint := func(t *testing.T, url string) string { return advisedCommand(t, url, "etcdctl") }
	manual := func(t *testing.T, _ string) string { return blockBelow(t, "../docs/backends/etcd.md", "Permissions") }
	for _, tt := range []struct {
		name, path string
		grants     func(t *testing.T, url string) string
	}{
		{"manual", "/jobs", manual},
		{"hint", "/jobs", hint},
		{"hint for the default prefix", "", hint},
		{"hint for a prefix with a space", "/jobs%20a", hint},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			server, dir := etcdtest.Start(t), t.TempDir()
			appKeys := []string{"jobs", "jobs-billing/x", "jobs.dlock2/x", "jobs archive/x", "dlockers/x"}
			for _, key := range appKeys {
				server.Post("kv/put", map[string][]byte{"key": []byte(key), "value": []byte("invoice")})
			}
			server.Secure("secret", "unrelated/")
			url := "etcd://dlock:secret@" + server.Addr() + tt.path

			asRoot := fmt.Sprintf(`etcdctl() { %s --endpoints %s --user root:secret "$@"; }; `, daemon.Find(t, "etcdctl", "make test"), server.Addr())
			paste(t, dir, dir, asRoot+strings.ReplaceAll(tt.grants(t, url), "ROLE", "locks"))

			useEveryPermission(t, url)
			for _, key := range appKeys {
				for user, want := range map[string]string{"root": "invoice", "dlock": "permission denied"} {
					if out, _ := server.Ctl("--user", user+":secret", "get", key).CombinedOutput(); !strings.Contains(string(out), want) {
						t.Errorf("%s reads %s: got %q, want %q", user, key, out, want)
					}
				}
			}
		})
	}
}

// Without a prefix, one grant for all locks would cover every key of the server.
func TestEtcdOffersNoGrantWithoutAPrefix(t *testing.T) {
	t.Parallel()
	server, dir := etcdtest.Start(t), t.TempDir()
	server.Secure("secret", "unrelated/")
	out, _ := shell(dir, dir, "dlock run --namespace '' -b etcd://dlock:secret@"+server.Addr()+" nightly -- true").CombinedOutput()
	if got := string(out); !strings.Contains(got, "refuses this user") || strings.Contains(got, "grant-permission") {
		t.Error(got)
	}
}

func TestMySQLGrantsCoverOnlyLocks(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	hint := func(t *testing.T, url string) string { return advisedCommand(t, url, "GRANT") }
	manualForBob := func(t *testing.T, url string) string { // the server doesn't name this account, so dlock must not guess
		page, _, _ := strings.Cut(strings.TrimPrefix(advisedCommand(t, url, "See"), "See "), "#")
		db, err := sql.Open("mysql", "bob:secret@tcp("+server.Addr()+")/")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var account string
		if err := db.QueryRowContext(t.Context(), printed(t, "../"+page, "run `(SELECT [^`]*)`")).Scan(&account); err != nil {
			t.Fatal(err)
		}
		grant := strings.Replace(printed(t, "../"+page, `(?m)^(GRANT .* TO )`), "locks.", "shop.", 1)
		return grant + "'" + strings.Replace(account, "@", "'@'", 1) + "'"
	}
	for _, tt := range []struct {
		name, user, database string
		setup                []string
		grant                func(t *testing.T, url string) string
	}{
		{"manual", "newuser", "locks", printedSetup(t, "../docs/backends/mysql.md"), nil},
		{"hint for a new user", "ann", "my-shop", []string{"CREATE DATABASE `my-shop`", "CREATE USER ann@'127.0.0.%' IDENTIFIED BY 'secret'"}, hint},
		{"hint for a user of another table", "bob", "shop", []string{
			"CREATE DATABASE shop", "CREATE TABLE shop.news (id INT)",
			"CREATE USER bob@'127.0.0.%' IDENTIFIED BY 'secret'", "GRANT SELECT ON shop.news TO bob@'127.0.0.%'",
		}, manualForBob},
	} {
		server.Do(tt.setup...)
		app := server.Conn(tt.database)
		app.Do("CREATE TABLE orders AS SELECT 42 AS id")
		t.Run(tt.name, func(t *testing.T) {
			url := "mysql://" + tt.user + ":secret@" + server.Addr() + "/" + tt.database
			if tt.grant != nil {
				grant := tt.grant(t, url)
				if err := server.RootConn().Try(grant); err != nil {
					t.Fatalf("%s: %v", grant, err)
				}
			}
			useEveryPermission(t, url)
			if id := app.Number("SELECT id FROM orders"); id != 42 {
				t.Errorf("the application's order is now %d", id)
			}
			db, err := sql.Open("mysql", tt.user+":secret@tcp("+server.Addr()+")/"+tt.database)
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			if _, err := db.ExecContext(t.Context(), "SELECT id FROM orders"); err == nil || !strings.Contains(err.Error(), "SELECT command denied") {
				t.Errorf("dlock's user reads the application's table: %v", err)
			}
		})
	}
}
