package testscripts

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/mysqltest"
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

var indented = regexp.MustCompile(`(?m)^\n(?: {4}|\t)\S.*$`)

// TestPages runs every code block that is not marked as text. Each runs in a directory of its own,
// with files as the lock service. Blocks that need a server, Python or the linker run in "make test-all".
func TestPages(t *testing.T) {
	for _, page := range pages(t) {
		text := read(t, page)
		if block := indented.FindString(fenced.ReplaceAllString(text, "")); block != "" {
			t.Errorf("%s: no test runs an indented code block; use a fence:%s", page, block)
		}
		for i, block := range codeBlocks(text) {
			if block.language == "text" || strings.HasPrefix(block.text, "# ~/") { // the section's other blocks use such a file
				continue
			}
			if page == readme && block.language != "crontab" {
				continue // TestReadmeWorksWhenPasted runs it without stand-ins
			}
			if !integration.All && (block.language == "sql" || block.language == "go" || namesServer(block.text) || needsPython.MatchString(block.text)) {
				continue
			}
			t.Run(fmt.Sprintf("%s %d %s", strings.TrimPrefix(page, "../"), i+1, block.language), func(t *testing.T) {
				if !strings.Contains(block.text, "--notify '") { // beside starting servers, its command can miss the time limit
					t.Parallel()
				}
				if portable && strings.Contains(block.text, "wait-daemons") {
					t.Skip("only Linux can wait for daemons")
				}
				switch block.language {
				case "console":
					testTranscript(t, block)
				case "go":
					testGoProgram(t, block.text)
				case "sql":
					testSQL(t, standIns(t), block.text)
				default:
					for _, fault := range recipeFaults(t, block) {
						t.Error(fault)
					}
				}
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

// testGoProgram compiles a program and runs it. dlock must then know its lock.
func testGoProgram(t *testing.T, source string) {
	dir := t.TempDir()
	source = withServices(t, dir, source)
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	wantExit(t, exec.Command("go", "run", filepath.Join(dir, "main.go")), 0)
	paste(t, dir, dir, "dlock inspect -b "+submatches(source, `Open\((".*")\)`)[0]+" | grep ' ok '")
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

var usesHome = regexp.MustCompile(`\$\{?HOME\b|~/`)

// noNameServer keeps the C library from asking a name server. apprise looks up the name of its own host, without a time limit.
const noNameServer = "RES_OPTIONS=attempts:0"

// shell returns a shell that runs text in dir, with locks in home.
func shell(dir, home, text string) *exec.Cmd {
	c := exec.Command("sh", "-c", text)
	c.Dir = dir
	c.Env = append(os.Environ(), "PATH="+binDir+":"+dir+":"+os.Getenv("PATH"), "DLOCK_BACKEND="+localLocks(home),
		"CI_PIPELINE_ID=42", "CI_PIPELINE_IID=42", "BUILD_NUMBER=42", "GITHUB_RUN_NUMBER=42", noNameServer)
	if usesHome.MatchString(text) { // other scripts keep the user's home, which has Go's caches
		c.Env = append(c.Env, "HOME="+home)
	}
	return c
}
