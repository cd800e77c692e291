package testscripts

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestQuotedMessagesExist looks in the source code for each message that a table of the manual explains.
func TestQuotedMessagesExist(t *testing.T) {
	t.Parallel()
	source := productSource(t)
	quoted := regexp.MustCompile("`([^`]+)`")
	for _, page := range []string{"../docs/troubleshooting.md", "../docs/reference/messages.md"} {
		messages := quoted.FindAllStringSubmatch(tableColumn(read(t, page), "message"), -1)
		if len(messages) == 0 {
			t.Errorf("%s: no table of messages", page)
		}
		for _, m := range messages {
			if !strings.Contains(source, m[1]) {
				t.Errorf("%s: dlock has no message %q", page, m[1])
			}
		}
	}
}

// tableColumn returns the cells below a heading in all tables of a page, one per line.
func tableColumn(page, heading string) string {
	var found []string
	for _, table := range regexp.MustCompile(`(?m)(^\|.*\n)+`).FindAllString(page, -1) {
		rows := strings.Split(strings.TrimSpace(table), "\n")
		if column := slices.Index(strings.Split(rows[0], "|"), " "+heading+" "); column >= 0 {
			for _, row := range rows[1:] {
				found = append(found, strings.Split(row, "|")[column])
			}
		}
	}
	return strings.Join(found, "\n")
}

// productSource returns the Go code of the program, without tests and lines of comment.
func productSource(t *testing.T) string {
	var source strings.Builder
	for _, root := range []string{"../backend", "../cmd", "../internal", "../engine", "../renew", "../runner"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && !strings.Contains(path, "test/") {
				source.WriteString(read(t, path))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return regexp.MustCompile(`(?m)^\s*//.*$`).ReplaceAllString(source.String(), "")
}
