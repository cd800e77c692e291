package main

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd"
)

// TestReferenceIsComplete looks in the reference for each flag, scheme, variable and JSON field of the source code.
func TestReferenceIsComplete(t *testing.T) {
	page := readText(t, referencePage)
	want := func(kind, name, page string) {
		if !regexp.MustCompile("[`.]" + regexp.QuoteMeta(name) + "[` .:[]").MatchString(page) {
			t.Errorf("%s lacks the %s %s; edit a template in tools/generate/reference, and run: go generate", referencePage, kind, name)
		}
	}
	root := cmd.Root()
	for _, c := range append(root.Commands(), root) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) { want("flag", "--"+f.Name, page) })
	}
	for _, name := range services.Names() {
		want("scheme", name, page)
	}
	variable := `(?:Getenv\("|LookupEnv\("|env\(")([A-Z_0-9]+)"|"((?:DLOCK_|AWS_|PG)[A-Z_0-9]*[A-Z0-9])["=]`
	for name := range inSource(t, variable, "cmd", "internal", "backend", "runner", "lock") {
		want("variable", name, page)
	}
	page += readText(t, "docs/monitoring.md") // the reference links to its tables
	printed, _ := fs.Glob(os.DirFS(top), "cmd/*.go")
	printed = append(printed, "bench", "cmd/internal/show", "cmd/internal/job", "cmd/internal/ui", "backend/check.go")
	for name := range inSource(t, `json:"(\w+)`, printed...) {
		want("JSON field", name, page)
	}
}

func TestReferenceHasTheExitCodesOfTheHelp(t *testing.T) {
	page := readText(t, referencePage)
	for _, c := range cmd.Root().Commands() {
		_, codes, _ := strings.Cut(c.Long, "Exit codes:\n")
		for _, m := range regexp.MustCompile(`(?m)^  (\d+) `).FindAllStringSubmatch(codes, -1) {
			row := regexp.MustCompile(`(?m)^\| ` + m[1] + ` \| (any command|[^|]*\b` + c.Name() + `\b)`)
			if !row.MatchString(page) {
				t.Errorf("exit-codes.tmpl lacks code %s of %s", m[1], c.CommandPath())
			}
		}
	}
}

func TestContentsLinkEveryTopicAndCommand(t *testing.T) {
	contents, _, _ := strings.Cut(readText(t, referencePage), "\n## ")
	templates, err := topics.ReadDir("reference")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Count(contents, "\n- ["), len(templates)-1; got != want {
		t.Errorf("%d sections for %d topics; include each template in page.tmpl", got, want)
	}
	for _, c := range cmd.Root().Commands() {
		if link := "  - [" + c.CommandPath() + "](#" + pageName(c) + ")"; !strings.Contains(contents, link) {
			t.Errorf("the contents lack %s", link)
		}
	}
}

func TestReferenceListsFlagsAsTheHelpDoes(t *testing.T) {
	_, rest, _ := strings.Cut(readText(t, referencePage), "### dlock run\n")
	for _, cell := range []string{"**Waiting**", "`--no-wait`", "**Periodic jobs**", "`--cron EXPR`", "**Advanced**", "`--aligned`"} {
		var found bool
		if _, rest, found = strings.Cut(rest, cell+" |"); !found {
			t.Fatalf("%s is missing, or comes too early", cell)
		}
	}
}

// forTests matches the paths of tests and their helpers.
var forTests = regexp.MustCompile(`_test\.go$|test/|/testhelp/|^internal/integration/`)

// inSource returns what the groups of a pattern match in the Go files below roots, without those for tests.
func inSource(t *testing.T, pattern string, roots ...string) map[string]bool {
	found, expression := map[string]bool{}, regexp.MustCompile(pattern)
	for _, root := range roots {
		err := fs.WalkDir(os.DirFS(top), root, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !forTests.MatchString(path) {
				for _, m := range expression.FindAllStringSubmatch(readText(t, path), -1) {
					found[strings.Join(m[1:], "")] = true
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(found) == 0 {
		t.Fatalf("nothing matches %s", pattern)
	}
	return found
}

func readText(t *testing.T, path string) string {
	text, err := fs.ReadFile(os.DirFS(top), path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
