package terminal

import "strings"

// Wrap breaks text between words, so that it fits the screen. The first line begins with head, and the others with indent
// spaces. A word that is too long stays whole, so that it can be copied.
func (sc Screen) Wrap(head, text string, indent int) (lines []string) {
	if sc.Columns <= 0 {
		return []string{head + text}
	}
	words := strings.Split(text, " ")
	line := head + words[0]
	for _, word := range words[1:] {
		if word != "" && Width(line)+1+Width(word) > sc.Columns {
			lines = append(lines, line)
			line = strings.Repeat(" ", indent) + word
		} else {
			line += " " + word
		}
	}
	return append(lines, line)
}
