package testscripts

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend/backendtest/consultest"
	"github.com/dlock/dlock/backend/backendtest/daemon"
	"github.com/dlock/dlock/backend/backendtest/etcdtest"
	"github.com/dlock/dlock/backend/backendtest/mysqltest"
	"github.com/dlock/dlock/backend/backendtest/redistest"
	"github.com/dlock/dlock/backend/backendtest/zktest"
	"github.com/dlock/dlock/internal/integration"
)

const readme = "../README.md"

// pages lists the README and everything in docs.
func pages(t *testing.T) []string {
	t.Helper()
	list := []string{readme, "../CONTRIBUTING.md", "../SECURITY.md"}
	err := filepath.WalkDir("../docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			list = append(list, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func read(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var (
	fenced   = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	indented = regexp.MustCompile(`(?m)^\n(?: {4}|\t)\S.*$`)
)

// TestPages runs every code block that is not marked as text. Each runs in a directory of its own,
// with files as the lock service.
func TestPages(t *testing.T) {
	for _, page := range pages(t) {
		text := read(t, page)
		if block := indented.FindString(fenced.ReplaceAllString(text, "")); block != "" {
			t.Errorf("%s: no test runs an indented code block; use a fence:%s", page, block)
		}
		for i, block := range fenced.FindAllStringSubmatch(text, -1) {
			language, text := block[1], block[2]
			if language == "text" {
				continue
			}
			if strings.HasPrefix(text, "$ dlock inspect") {
				continue // it shows days of history, which TestTranscriptsOfInspect creates in virtual time
			}
			t.Run(fmt.Sprintf("%s %d %s", strings.TrimPrefix(page, "../"), i+1, language), func(t *testing.T) {
				t.Parallel()
				if portable && strings.Contains(text, "wait-daemons") {
					t.Skip("only Linux can wait for daemons")
				}
				dir := standIns(t)
				switch language {
				case "console":
					testTranscript(t, dir, text)
					return
				case "sql":
					testSQL(t, dir, text)
					return
				}
				lines := commandLines(language, text)
				if len(lines) == 0 {
					t.Fatalf("no command found in a block of %q; mark output as text:\n%s", language, text)
				}
				paste(t, dir, dir, withServices(t, dir, withoutElsewhere(strings.Join(lines, "\n"))))
			})
		}
	}
}

// elsewhere lists the lines that TestPages does not run, and why.
var elsewhere = []struct{ line, why string }{
	{"make test", "it runs these tests"},
	{"make check", "it runs tests, too"},
	{"make package", "TestPackageIsInstalled does it"},
	{"go generate", "TestCheckedInFilesAreCurrent does it"},
	{"go test ./...", "it runs these tests"},
}

func withoutElsewhere(text string) string {
	var kept []string
lines:
	for line := range strings.Lines(text) {
		for _, e := range elsewhere {
			if strings.HasPrefix(line, e.line) {
				continue lines
			}
		}
		kept = append(kept, line)
	}
	return strings.Join(kept, "")
}

// otherPrograms matches the programs that pages run and that a system may lack.
var otherPrograms = regexp.MustCompile(`\b(redis-server|redis-cli|python3|curl)\b`)

// copyProgram puts dlock where make build would.
const copyProgram = `cp "$(command -v dlock)" dlock`

// withServices replaces the servers, directories and tokens that a page names with real ones.
func withServices(t *testing.T, dir, text string) string {
	t.Helper()
	if program := otherPrograms.FindString(text); program != "" {
		integration.Needs(t, program)
	}
	if receiverURL.MatchString(text) {
		text = startReceivers(t).urls.Replace(text)
	}
	for _, s := range []struct {
		named string
		start func() string
	}{
		{"redis://redis.example", func() string { return redistest.Start(t).URL() }},
		{"zk://zk1,zk2,zk3", func() string { return zktest.Start(t).URL() }},
		{"consul://localhost:8500", func() string { return consultest.Start(t).URL() }},
		{"etcd://etcd1,etcd2,etcd3", func() string { return etcdtest.Start(t).URL() }},
		{"mysql://dlock@db.example/locks?defaults-file=/etc/dlock/my.cnf", func() string { return mysqlDatabase("mode=table")(t)("", 1) }},
		{"postgres://dlock@db.example:5432/locks", func() string { return postgresDatabase(t)("", 1) }},
		{"{0}", func() string { return "deploy" }},
		{"make build", func() string { return copyProgram }}, // .ci/run builds it
		{"sudo install dlock /usr/bin/dlock", func() string { return copyProgram + "; install dlock installed; ./installed version" }},
		{"sudo mkdir -p /etc/dlock", func() string { return "unset DLOCK_BACKEND; export DLOCK_BACKEND_FILE=etc/backend; mkdir -p etc" }},
		{"sudo tee /etc/dlock/backend", func() string { return "tee etc/backend" }},
		{"7379", func() string { return strconv.Itoa(daemon.FreePort(t)) }},
		{"/var/log", func() string { return dir }},
		{"/srv/backup", func() string { return dir }},
		{"/srv/locks", func() string { return dir }},
		{"/tmp/dlock-bench", func() string { return dir }},
		{"/var/lock", func() string { return dir }},
		{"/var/lib/node_exporter", func() string { return dir }},
		{"/usr/local/bin/", func() string { return "" }},
		{"--force nightly", func() string { startNightly(t, dir); return "--force --yes nightly" }},
	} {
		if strings.Contains(text, s.named) {
			text = strings.ReplaceAll(text, s.named, s.start())
		}
	}
	if url := regexp.MustCompile(`://\S*\.example\S*`).FindString(text); url != "" {
		t.Fatalf("no test server replaces %s", url)
	}
	return text
}

// startNightly starts a run for a page that takes its lock away.
func startNightly(t *testing.T, dir string) {
	t.Helper()
	c := exec.Command(filepath.Join(binDir, "dlock"), "run", "nightly", "--", "sh", "-c", "echo started; exec sleep 600 >&-")
	c.Env = append(os.Environ(), "DLOCK_BACKEND="+localLocks(dir))
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = c.Wait(); c.ProcessState.ExitCode() != 76 {
			t.Errorf("the run whose lock was taken away ended with %v", c.ProcessState)
		}
	})
}

// commandLines finds the shell commands in a block.
func commandLines(language, text string) (lines []string) {
	expression := map[string]string{
		"sh":      `(?s)(.*)`,
		"crontab": `(?m)^[^#\s]\S* +(?:\S+ +){4}(.*)$`,
		"ini":     `(?m)^ExecStart=(.*)$`,
		"yaml":    `(?m)(?:run: |shell: |command: |- )(?:exec )?(dlock .*)$`,
		"groovy":  `(?m)sh '(.*)'$`,
		"make":    `(?m)^\t(.*)$`,
	}[language]
	if language == "dockerfile" {
		return dockerCommand(text)
	}
	if expression != "" {
		for _, m := range regexp.MustCompile(expression).FindAllStringSubmatch(text, 100) {
			lines = append(lines, m[1])
		}
	}
	return lines
}

// dockerCommand returns what a container runs: its entry point, followed by its command.
func dockerCommand(text string) []string {
	var words []string
	for _, m := range regexp.MustCompile(`(?m)^(?:ENTRYPOINT|CMD) (\[.*\])$`).FindAllStringSubmatch(text, -1) {
		var part []string
		if json.Unmarshal([]byte(m[1]), &part) == nil {
			words = append(words, part...)
		}
	}
	return []string{strings.Join(words, " ")}
}

// testSQL runs statements on a row that dlock has created, and checks that each changes it.
func testSQL(t *testing.T, dir, text string) {
	server := mysqltest.Start(t)
	server.Do("CREATE DATABASE locks")
	paste(t, dir, dir, "dlock run -b '"+server.URL("locks")+"' nightly -- true")
	conn := server.Conn("locks")
	for _, statement := range strings.Split(strings.TrimRight(text, ";\n"), ";\n") {
		conn.Do(statement)
		if n := conn.Number("SELECT ROW_COUNT()"); n != 1 {
			t.Errorf("%d rows changed by %s", n, statement)
		}
	}
}

// standIns creates a directory with the programs that the pages run.
func standIns(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"sync-files", "sync.sh", "report.sh", "backup", "backup.sh", "build", "send-report", "deploy", "migrate", "work", "report", "restore", "celery", "gunicorn", "terraform"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\nexit 0\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// localLocks is the lock service of pages that name none.
func localLocks(dir string) string { return "file://" + filepath.Join(dir, "locks") }

// paste runs text in a shell, which must succeed.
func paste(t *testing.T, dir, home, text string) {
	t.Helper()
	if out, err := shell(dir, home, "set -eu\n"+text).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s\n%s", err, text, out)
	}
}

// shell returns a shell that runs text in dir, with locks in home.
func shell(dir, home, text string) *exec.Cmd {
	c := exec.Command("sh", "-c", text)
	c.Dir = dir
	c.Env = append(os.Environ(), "PATH="+binDir+":"+dir+":"+os.Getenv("PATH"), "DLOCK_BACKEND="+localLocks(home))
	return c
}

// TestLinks follows the links between pages, to their headings.
func TestLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#\s]*)(#[^)\s]*)?\)`)
	heading := regexp.MustCompile(`(?m)^#+ (.*)$`)
	for _, page := range pages(t) {
		for _, m := range link.FindAllStringSubmatch(fenced.ReplaceAllString(read(t, page), ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			text, err := os.ReadFile(target)
			found := err == nil && m[2] == ""
			for _, h := range heading.FindAllSubmatch(fenced.ReplaceAll(text, nil), -1) {
				found = found || m[2] == "#"+anchor(string(h[1]))
			}
			if !found {
				t.Errorf("%s: no such page or heading: %s%s", page, m[1], m[2])
			}
		}
	}
}

// anchor returns the name that GitHub gives to a heading.
func anchor(heading string) string {
	return regexp.MustCompile(`[^\pL\pN_-]`).ReplaceAllString(strings.ReplaceAll(strings.ToLower(heading), " ", "-"), "")
}
