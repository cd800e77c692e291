package main

import (
	"fmt"
	"regexp"
	"strings"
)

// contentsMark is where a page gets its table of contents.
const contentsMark = "<!-- contents -->\n"

var (
	codeBlock      = regexp.MustCompile("(?ms)^```.*?^```$")
	sectionHeading = regexp.MustCompile(`(?m)^##(#?) (.+)$`)
	notInAnchor    = regexp.MustCompile(`[^\pL\pN_-]`)
)

// withContents replaces contentsMark with links to the sections and subsections of page, by the anchors that GitHub gives them.
func withContents(page string) string {
	var list strings.Builder
	for _, m := range sectionHeading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		indent := strings.Repeat("  ", len(m[1]))
		anchor := notInAnchor.ReplaceAllString(strings.ReplaceAll(strings.ToLower(m[2]), " ", "-"), "")
		fmt.Fprintf(&list, "%s- [%s](#%s)\n", indent, m[2], anchor)
	}
	return strings.Replace(page, contentsMark, list.String(), 1)
}
