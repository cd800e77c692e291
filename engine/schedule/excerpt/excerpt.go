// Package excerpt picks the lines of a failed program's output that are most likely to show the cause. The last lines alone
// often don't, because stack frames and buffered progress output come after the error.
package excerpt

import (
	"maps"
	"slices"
	"sort"
	"unicode/utf8"
)

const (
	tailLines  = 5
	tailChars  = 400 // of all last lines together
	errorChars = 200 // of the beginning of an error. Half as many of its end are kept too
	// shortestCut is the fewest characters for which a partial line is worth keeping.
	shortestCut = 20
	// gap stands for omitted lines or characters.
	gap = "…"
)

// Of returns up to two lines that look like the error and up to five last lines, in their original order. The result takes
// at most room, as measured by size.
func Of(lines []string, room int, size func([]string) int) []string {
	s := selection{lines: lines, errors: findErrors(lines), kept: map[int]int{}, size: size}
	tail := s.tail()
	s.addTail(tail, room*2/5) // first, so that a wrong guess at the error cannot crowd out the last lines
	for _, i := range s.errors {
		s.grow(i, errorChars, room)
	}
	s.addTail(tail, room)
	return s.result()
}

// selection is an excerpt that grows while it has room.
type selection struct {
	lines  []string
	errors []int
	kept   map[int]int // how many leading characters of each selected line are shown
	size   func([]string) int
}

// tail returns the indexes of the last lines, the latest first. Stack frames give way if the error lies further back.
func (s selection) tail() []int {
	skipFrames := len(s.errors) > 0 && s.errors[0] < len(s.lines)-tailLines
	var plain, frames []int
	for i := len(s.lines) - 1; i >= 0 && len(plain) < tailLines; i-- {
		if skipFrames && frame().MatchString(s.lines[i]) {
			frames = append(frames, i)
		} else {
			plain = append(plain, i)
		}
	}
	slices.Reverse(frames) // those next to the error say the most
	return append(plain, frames...)[:min(tailLines, len(s.lines))]
}

// addTail adds lines until one does not fit whole.
func (s selection) addTail(tail []int, room int) {
	left := tailChars
	for _, i := range tail {
		if !s.grow(i, left, room) {
			return
		}
		left = max(0, left-s.kept[i])
	}
}

// grow shows as many characters of a line as fit, up to most, and reports whether that is all of them.
func (s selection) grow(i, most, room int) bool {
	length := utf8.RuneCountInString(s.lines[i])
	trial := s
	trial.kept = maps.Clone(s.kept)
	fits := func(chars int) bool {
		trial.kept[i] = chars
		return s.size(trial.result()) <= room
	}
	chars := min(length, most)
	if !fits(chars) {
		chars = sort.Search(chars, func(n int) bool { return !fits(n + 1) })
	}
	if chars > s.kept[i] && chars >= min(length, shortestCut) {
		s.kept[i] = chars
	}
	return s.kept[i] == length
}

func (s selection) result() (lines []string) {
	for _, i := range slices.Sorted(maps.Keys(s.kept)) {
		lines = append(lines, s.shown(i))
		if i+1 < len(s.lines) && s.kept[i+1] == 0 {
			lines = append(lines, gap)
		}
	}
	return lines
}

// shown returns the selected part of a line. A long error keeps its end, where wrapped errors have their root cause.
func (s selection) shown(i int) string {
	line := []rune(s.lines[i])
	head, end := s.kept[i], 0
	if slices.Contains(s.errors, i) {
		end = min(head, errorChars) / 2
	}
	if head+end >= len(line) {
		return s.lines[i]
	}
	return string(line[:head]) + gap + string(line[len(line)-end:])
}
