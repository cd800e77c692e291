// Package terminal prints coloured text and tables that fit into the window.
package terminal

import (
	"os"
	"strings"
	"unicode"

	"github.com/mattn/go-isatty"
	"golang.org/x/sys/unix"
	"golang.org/x/text/width"
)

// Screen describes what an output can show. The zero Screen is a file or a pipe.
type Screen struct {
	Columns, Rows int // 0: no limit
	Colour        bool
}

// ScreenOf describes an output, which may be a terminal.
func ScreenOf(out any) Screen {
	f, ok := out.(*os.File)
	if !ok || !IsTerminal(f) {
		return Screen{}
	}
	sc := Screen{Colour: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
	if size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err == nil {
		sc.Columns, sc.Rows = int(size.Col), int(size.Row)
	}
	return sc
}

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// Style is a colour or weight of text on a terminal.
type Style string

// The styles (ECMA-48 SGR).
const (
	Normal Style = ""
	Bold   Style = "1"
	Faint  Style = "2"
	Red    Style = "31"
	Green  Style = "32"
	Yellow Style = "33"
)

// Paint adds a style to text, if the screen has colours.
func (sc Screen) Paint(st Style, text string) string {
	if !sc.Colour || st == Normal || text == "" {
		return text
	}
	return "\x1b[" + string(st) + "m" + text + "\x1b[0m"
}

// runeWidth returns how many columns a terminal needs for r.
func runeWidth(r rune) int {
	if unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf) {
		return 0
	}
	switch width.LookupRune(r).Kind() {
	case width.EastAsianWide, width.EastAsianFullwidth:
		return 2
	}
	return 1
}

// Width returns how many columns a terminal needs for s.
func Width(s string) (n int) {
	for _, r := range s {
		n += runeWidth(r)
	}
	return n
}

// shorten cuts s to a width. A cut text ends in "…".
func shorten(s string, columns int) string {
	if Width(s) <= columns {
		return s
	}
	n := 0
	for i, r := range s {
		if n += runeWidth(r); n > columns-1 {
			return s[:i] + strings.Repeat("…", min(1, columns))
		}
	}
	return s
}

// Clip cuts a line to the width of the terminal, and keeps its styles.
func Clip(line string, columns int) string {
	if columns <= 0 {
		return line
	}
	var b strings.Builder
	n, escape := 0, false
	for _, r := range line {
		switch {
		case r == '\x1b':
			escape = true
		case escape:
			escape = r != 'm'
		default:
			if n += runeWidth(r); n > columns {
				continue // but copy the styles that follow
			}
		}
		b.WriteRune(r)
	}
	return b.String()
}
