package doctor

import (
	"fmt"
	"io"
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/show/status"
	"github.com/dlock/dlock/cmd/internal/show/terminal"
	"github.com/dlock/dlock/internal/text"
)

// WriteJSON writes the results as JSON.
func WriteJSON(out io.Writer, limits backend.Limits, place []backend.Location, checks []backend.Check) error {
	return text.WriteJSON(out, struct {
		Backend  status.Service     `json:"backend"`
		Location []backend.Location `json:"location,omitempty"`
		Checks   []backend.Check    `json:"checks"`
	}{status.ServiceOf(limits), place, checks}, true)
}

// Write writes the results for people: each check with its hint. On a terminal, long lines wrap between words.
func Write(out io.Writer, sc terminal.Screen, limits backend.Limits, place []backend.Location, checks []backend.Check) error {
	styles := map[backend.Level]terminal.Style{backend.OK: terminal.Green, backend.Warn: terminal.Yellow, backend.Fail: terminal.Red}
	widest := 0
	for _, c := range checks {
		widest = max(widest, terminal.Width(c.Name))
	}
	lines := sc.Wrap("lock service: ", text.Safe(status.DescribeService(limits)), 4)
	for _, l := range place {
		lines = append(lines, sc.Wrap("  ", text.Safe(fmt.Sprintf("%s: %s (%s)", l.What, l.Value, l.Source)), 4)...)
	}
	for _, c := range checks {
		level := fmt.Sprintf("%-4s", c.Level)
		head := fmt.Sprintf("%s  %-*s  ", level, widest, c.Name)
		indent := terminal.Width(head)
		wrapped := sc.Wrap(head, text.Safe(c.Text), indent)
		wrapped[0] = sc.Paint(styles[c.Level], level) + wrapped[0][len(level):] // Wrap would count the colour codes as text
		lines = append(lines, wrapped...)
		if c.Hint != "" {
			lines = append(lines, sc.Wrap(strings.Repeat(" ", indent), "hint: "+text.Safe(c.Hint), indent)...)
		}
	}
	_, err := fmt.Fprintln(out, strings.Join(lines, "\n"))
	return err
}
