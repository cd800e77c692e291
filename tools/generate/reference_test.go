package main

import (
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/cmd"
	_ "github.com/dlock/dlock/testkit/integration" // hides the user's settings
)

// TestReferenceIsComplete looks in the reference for each flag, scheme, variable and JSON field of the source code.
func TestReferenceIsComplete(t *testing.T) {
	page := strings.Join(slices.Collect(maps.Values(readReference(t))), "\n")
	withInternals := page + readText(t, "docs/development/internals.md") // for hidden flags, and variables that nobody needs to set
	want := func(kind, name, page string) {
		if !regexp.MustCompile("[`.]" + regexp.QuoteMeta(name) + "[` .:[]").MatchString(page) {
			t.Errorf("no page in %s has the %s %s", referenceDir, kind, name)
		}
	}
	root := cmd.Root()
	for _, c := range append(root.Commands(), root) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				want("flag", "--"+f.Name, withInternals)
			} else {
				want("flag", "--"+f.Name, page)
			}
		})
	}
	for _, name := range services.Names() {
		want("scheme", name, page)
	}
	variable := `(?:Getenv\("|LookupEnv\("|env\(")([A-Z_0-9]+)"|"((?:DLOCK_|AWS_|PG)[A-Z_0-9]*[A-Z0-9])["=]`
	for name := range inSource(t, variable, "cmd", "internal", "backend", "runner", "lock", "engine", "renew") {
		want("variable", name, withInternals)
	}
	printed, _ := fs.Glob(os.DirFS(top), "cmd/*.go")
	printed = append(printed, "cmd/internal/bench", "cmd/internal/show", "cmd/internal/job", "cmd/internal/ui", "backend/check.go")
	for name := range inSource(t, `json:"(\w+)`, printed...) {
		want("JSON field", name, page)
	}
}

func TestReferenceHasTheExitCodesOfTheHelp(t *testing.T) {
	page := readText(t, referenceDir+"exit-codes.md")
	for _, c := range cmd.Root().Commands() {
		_, codes := splitHelp(c)
		for _, m := range regexp.MustCompile(`(?m)^  (\d+) `).FindAllStringSubmatch(codes, -1) {
			row := regexp.MustCompile(`(?m)^\| ` + m[1] + ` \| (any command|[^|]*\b` + c.Name() + `\b)`)
			if !row.MatchString(page) {
				t.Errorf("exit-codes.md lacks code %s of %s", m[1], c.CommandPath())
			}
		}
	}
}

func TestIndexHasEveryPageAndAlias(t *testing.T) {
	index := readText(t, "docs/reference.md")
	for path := range readReference(t) {
		if !strings.Contains(index, "]("+strings.TrimPrefix(path, "docs/")+")") {
			t.Errorf("docs/reference.md has no link to %s", path)
		}
	}
	for _, c := range cmd.Root().Commands() {
		for _, alias := range c.Aliases {
			if !strings.Contains(index, "`"+alias+"`") {
				t.Errorf("docs/reference.md lacks the alias %s of %s", alias, c.CommandPath())
			}
		}
	}
}

// The example must be in a console block, because TestPages in testscripts runs those.
func TestEveryCommandHasAPageWithAnExample(t *testing.T) {
	pages := readReference(t)
	for _, c := range cmd.Root().Commands() {
		example := regexp.MustCompile("```console\n[^`]*" + c.CommandPath())
		if !example.MatchString(pages[referenceDir+c.Name()+".md"]) {
			t.Errorf("add a transcript to tools/generate/reference/%s.tmpl, and run: go generate", c.Name())
		}
	}
}

func TestPageDescribesItsCommandOnce(t *testing.T) {
	for name, summary := range map[string]string{
		"doctor":  "Check your setup and suggest fixes.",
		"version": "Print the version.",
	} {
		c := commandOrRoot(name)
		if !strings.Contains(synopsis(c), summary) || strings.Contains(details(c), summary) {
			t.Errorf("want %q only at the top:\n%s%s", summary, synopsis(c), details(c))
		}
	}
}

func TestHelpAsMarkdown(t *testing.T) {
	for help, want := range map[string]string{
		"With -c, a hand-over runs $SHELL.": "With `-c`, a hand-over runs `$SHELL`.\n",
		"dlock runs dlock run --token too.": "dlock runs `dlock run --token` too.\n",
		`See "crontab -l" and /etc/cron.d.`: "See `crontab -l` and `/etc/cron.d`.\n",
		"A list:\n\n  - --cron\n    jobs":   "A list:\n\n- `--cron`\n  jobs\n",
		"Columns:\n  --a   b":               "```text\nColumns:\n  --a   b\n```\n",
	} {
		if got := helpAsMarkdown(cmd.Root(), help); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestReferenceListsFlagsAsTheHelpDoes(t *testing.T) {
	rest := readText(t, referenceDir+"run.md")
	for _, cell := range []string{"**Waiting**", "`--no-wait`", "**Periodic jobs**", "`--cron EXPR`", "**Advanced**", "`--aligned`"} {
		var found bool
		if _, rest, found = strings.Cut(rest, cell+" |"); !found {
			t.Fatalf("%s is missing, or comes too early", cell)
		}
	}
}

// inSource returns what the groups of a pattern match in the Go files below roots, without those for tests.
func inSource(t *testing.T, pattern string, roots ...string) map[string]bool {
	found, expression := map[string]bool{}, regexp.MustCompile(pattern)
	for _, root := range roots {
		err := fs.WalkDir(os.DirFS(top), root, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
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

// readReference returns the checked-in pages of the reference by their paths.
func readReference(t *testing.T) map[string]string {
	entries, err := os.ReadDir(top + "/" + referenceDir)
	if err != nil {
		t.Fatal(err)
	}
	pages := map[string]string{}
	for _, e := range entries {
		path := referenceDir + e.Name()
		pages[path] = readText(t, path)
	}
	return pages
}

func readText(t *testing.T, path string) string {
	text, err := fs.ReadFile(os.DirFS(top), path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestOnlyLongFlagTablesHaveTitles(t *testing.T) {
	for name, want := range map[string]bool{"run": true, "pause": false} {
		if got := strings.Contains(flagTable(commandOrRoot(name).LocalFlags()), "| **"); got != want {
			t.Errorf("%s: got titles %v, want %v", name, got, want)
		}
	}
}
