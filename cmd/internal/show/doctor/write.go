package doctor

import (
	"fmt"
	"io"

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

// Write writes the results for people: a line per check, and hints.
func Write(out io.Writer, sc terminal.Screen, limits backend.Limits, place []backend.Location, checks []backend.Check) error {
	styles := map[backend.Level]terminal.Style{backend.OK: terminal.Green, backend.Warn: terminal.Yellow, backend.Fail: terminal.Red}
	widest := 0
	for _, c := range checks {
		widest = max(widest, terminal.Width(c.Name))
	}
	head := "lock service: " + text.Safe(status.DescribeService(limits)) + "\n"
	for _, l := range place {
		head += text.Safe(fmt.Sprintf("  %s: %s (%s)", l.What, l.Value, l.Source)) + "\n"
	}
	if _, err := io.WriteString(out, head); err != nil {
		return err
	}
	for _, c := range checks {
		level := sc.Paint(styles[c.Level], fmt.Sprintf("%-4s", c.Level))
		line := fmt.Sprintf("%s  %-*s  %s\n", level, widest, c.Name, text.Safe(c.Text))
		if c.Hint != "" {
			line += fmt.Sprintf("      %*s  hint: %s\n", widest, "", text.Safe(c.Hint))
		}
		if _, err := io.WriteString(out, line); err != nil {
			return err
		}
	}
	return nil
}
