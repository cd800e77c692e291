package status

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
)

func TestDetailsWrapBetweenWords(t *testing.T) {
	r := Report{Locks: append(crowded()[:1], backend.Status{Name: "typo"})}
	var wide, narrow strings.Builder
	_ = r.WriteDetails(&wide, terminal.Screen{})
	_ = r.WriteDetails(&narrow, terminal.Screen{Columns: 60})
	if got, want := strings.Join(strings.Fields(narrow.String()), " "), strings.Join(strings.Fields(wide.String()), " "); got != want {
		t.Errorf("wrapping has changed the words:\n%s\n%s", got, want)
	}
	for line := range strings.Lines(narrow.String()) {
		if terminal.Width(strings.TrimSuffix(line, "\n")) > 60 {
			t.Errorf("too wide: %q", line)
		}
	}
	if strings.Count(wide.String(), "unknown name") != 1 {
		t.Errorf("only the second name is unknown:\n%s", &wide)
	}
}

func TestTokensGoBeforeAnythingIsCut(t *testing.T) {
	natural := terminal.Width(tableLines(terminal.Screen{}, crowded())[1])
	for columns := 1; columns < natural; columns++ {
		if row := tableLines(terminal.Screen{Columns: columns}, crowded())[1]; strings.Contains(row, "…") && strings.Contains(row, "1796088546510359") || strings.HasSuffix(row, "…") {
			t.Errorf("%d columns: %s", columns, row)
		}
	}
}
