package terminal

import (
	"slices"
	"strings"
)

// Column is one column of a table.
type Column struct {
	Title string
	Least int  // smallest width it can be cut to; 0: never cut
	Rank  int  // if space is short, the column with the lowest rank is left out; 0: never
	Spare bool // it is left out before any other column is cut
	List  bool // its texts are separated by commas, and it loses whole items when it is cut

	Below string // if the column is left out, its texts get lines of their own, with this label
}

// Cell is one field of a table. Its text contains no control characters.
type Cell struct {
	Text  string
	Style Style
}

// Table consists of rows of cells, and of notes between them.
type Table struct {
	Columns []Column
	Rows    []Row
}

// Row is one line of a table.
type Row struct {
	Cells []Cell
	Note  Cell // in place of cells
}

// Keep removes all columns but those with these titles.
func (t *Table) Keep(titles ...string) {
	t.Columns = slices.Clone(t.Columns)
	for i, c := range slices.Backward(t.Columns) {
		if slices.Contains(titles, c.Title) {
			continue
		}
		t.Columns = slices.Delete(t.Columns, i, i+1)
		for j, r := range t.Rows {
			if r.Cells != nil {
				t.Rows[j].Cells = slices.Delete(r.Cells, i, i+1)
			}
		}
	}
}

// Lines formats the table for a screen.
func (t *Table) Lines(sc Screen) []string {
	widths := t.fit(sc.Columns)
	head := Row{Cells: make([]Cell, len(t.Columns))}
	for i, c := range t.Columns {
		head.Cells[i] = Cell{c.Title, Bold}
	}
	out := []string{t.line(head, widths, sc)}
	for _, r := range t.Rows {
		if r.Cells == nil {
			out = append(out, sc.Paint(r.Note.Style, r.Note.Text))
		} else {
			out = append(out, t.line(r, widths, sc))
			out = append(out, t.linesBelow(r, widths, sc)...)
		}
	}
	return out
}

func (t *Table) linesBelow(r Row, widths []int, sc Screen) (lines []string) {
	for i, c := range r.Cells {
		if label := t.Columns[i].Below; label != "" && widths[i] < 0 && c.Text != "" {
			lines = append(lines, sc.Wrap("  "+label+": ", c.Text, len(label)+4)...)
		}
	}
	return lines
}

// Notes returns the rows of a note, which a narrow terminal wraps.
func (sc Screen) Notes(prefix, text string, style Style) (rows []Row) {
	for _, line := range sc.Wrap(prefix, text, len(prefix)) {
		rows = append(rows, Row{Note: Cell{line, style}})
	}
	return rows
}

// line pads the cells to their widths. A negative width hides the column.
func (t *Table) line(r Row, widths []int, sc Screen) string {
	var b strings.Builder
	gap := 0
	for i, c := range r.Cells {
		if widths[i] < 0 {
			continue
		}
		if c.Text != "" {
			text := t.Columns[i].shorten(c.Text, widths[i])
			b.WriteString(strings.Repeat(" ", gap) + sc.Paint(c.Style, text))
			gap = -Width(text)
		}
		gap += widths[i] + 2
	}
	return b.String()
}

func (c Column) shorten(text string, width int) string {
	for c.List && Width(text) > width && strings.Contains(text, ", ") {
		text = text[:strings.LastIndex(text, ", ")]
	}
	return shorten(text, width)
}

// fit returns widths with which the table fits into a terminal. It first leaves out empty and spare
// columns, then cuts long ones, and then leaves out the least important ones.
func (t *Table) fit(columns int) []int {
	shown, filled := t.natural()
	if columns <= 0 {
		return shown
	}
	for i := range shown {
		if !filled[i] && t.Columns[i].Rank > 0 && total(shown) > columns {
			shown[i] = -1
		}
	}
	for {
		widths := t.cut(shown, columns)
		least := t.leastImportant(shown)
		if least < 0 || total(shown) <= columns || total(widths) <= columns && !t.Columns[least].Spare {
			return widths
		}
		shown[least] = -1
	}
}

// natural returns the full width of each column, and whether it contains anything.
func (t *Table) natural() (widths []int, filled []bool) {
	widths, filled = make([]int, len(t.Columns)), make([]bool, len(t.Columns))
	for i, c := range t.Columns {
		widths[i] = Width(c.Title)
	}
	for _, r := range t.Rows {
		for i, c := range r.Cells {
			widths[i] = max(widths[i], Width(c.Text))
			filled[i] = filled[i] || c.Text != "" && c.Text != "-"
		}
	}
	return widths, filled
}

// cut shortens the widest column repeatedly, until the table fits or nothing can be cut.
func (t *Table) cut(shown []int, columns int) []int {
	widths := make([]int, len(shown))
	copy(widths, shown)
	for total(widths) > columns {
		widest := -1
		for i, w := range widths {
			if c := t.Columns[i]; c.Least > 0 && w > c.Least && (widest < 0 || w > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			break
		}
		widths[widest]--
	}
	return widths
}

func (t *Table) leastImportant(shown []int) int {
	least := -1
	for i, c := range t.Columns {
		if shown[i] >= 0 && c.Rank > 0 && (least < 0 || c.Rank < t.Columns[least].Rank) {
			least = i
		}
	}
	return least
}

// total returns the width of a line.
func total(widths []int) int {
	sum := -2
	for _, w := range widths {
		if w >= 0 {
			sum += w + 2
		}
	}
	return sum
}
