package testscripts

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
)

var (
	fenced      = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	headingLine = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// codeBlock is a fenced block of a page.
type codeBlock struct {
	language, text string
	prose          string   // the heading and the sentences of its section, on one line
	files          string   // a script that writes the files which its section shows
	setup          []string // the commands in the section's "<!-- setup: … -->" comments, which run before a transcript
}

// codeBlocks returns the blocks of a page.
func codeBlocks(page string) (blocks []codeBlock) {
	// Blanks replace the blocks, since a comment in them looks like a heading.
	prose := fenced.ReplaceAllStringFunc(page, func(block string) string { return strings.Repeat(" ", len(block)) })
	starts := []int{0}
	for _, at := range headingLine.FindAllStringIndex(prose, -1) {
		starts = append(starts, at[0])
	}
	starts = append(starts, len(page))
	for i, end := range starts[1:] {
		section := page[starts[i]:end]
		sentences := strings.Join(strings.Fields(prose[starts[i]:end]), " ")
		for _, m := range fenced.FindAllStringSubmatch(section, -1) {
			blocks = append(blocks, codeBlock{m[1], m[2], sentences, homeFiles(section), submatches(section, `<!-- setup: (.*) -->`)})
		}
	}
	return blocks
}

// blockBelow returns the text of the first block below a heading of a page.
func blockBelow(t *testing.T, page, heading string) string {
	t.Helper()
	_, section, _ := strings.Cut(read(t, page), "# "+heading+"\n")
	block := fenced.FindStringSubmatch(section)
	if block == nil {
		t.Fatalf("%s has no block below %q", page, heading)
	}
	return block[2]
}

// homeFiles returns a script that writes each block whose first line names a file, as in "# ~/.curlrc".
func homeFiles(section string) string {
	var script strings.Builder
	for _, m := range fenced.FindAllStringSubmatch(section, -1) {
		if first, _, _ := strings.Cut(m[2], "\n"); strings.HasPrefix(first, "# ~/") {
			fmt.Fprintf(&script, "mkdir -p \"$(dirname %[1]s)\"; cat >%[1]s <<'FILE'\n%[2]sFILE\n", first[2:], m[2])
		}
	}
	return script.String()
}

// commandLines finds the shell commands in a block.
func commandLines(language, text string) []string {
	if language == "dockerfile" {
		return dockerCommand(text)
	}
	return submatches(text, map[string]string{
		"sh":      `(?s)(.*)`,
		"crontab": `(?m)^(?:@\w+|[\d*]\S*(?: +\S+){4}) +(.*)$`,
		"ini":     `(?m)^ExecStart=(.*)$`,
		"yaml":    `(?m)(?:run: |shell: |command: |validate: |- )(?:exec )?(dlock .*)$`,
		"groovy":  `(?m)sh '(.*)'$`,
		"make":    `(?m)^\t(.*)$`,
	}[language])
}

// exports returns a script that sets the variables which the block gives to its commands.
func (b codeBlock) exports() string {
	var script strings.Builder
	for _, variable := range submatches(b.text, map[string]string{
		"crontab": `(?m)^(\w+=.*)$`,
		"ini":     `(?m)^Environment=(.*)$`,
		"yaml":    `\b(DLOCK_BACKEND_FILE: [\w/]+)`,
	}[b.language]) {
		if !strings.HasPrefix(variable, "PATH=") { // it would hide the stand-ins
			fmt.Fprintln(&script, "export", strings.Replace(variable, ": ", "=", 1))
		}
	}
	return script.String()
}

// submatches returns the first group of each match. An empty expression matches nothing.
func submatches(text, expression string) (groups []string) {
	if expression == "" {
		return nil
	}
	for _, m := range regexp.MustCompile(expression).FindAllStringSubmatch(text, -1) {
		groups = append(groups, m[1])
	}
	return groups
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
