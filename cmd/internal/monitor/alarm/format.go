package alarm

import (
	"regexp"
	"sort"
	"strings"
	"sync"
	"unicode/utf8"
)

// mostBytes is the size of the longest message. Discord takes 2,000 characters, and ntfy 4,096 bytes.
const mostBytes = 1900

// maxLine keeps a line below the 998 bytes that mail allows, even if a script adds a prefix. Exim accepts a longer line and
// bounces the message later, so the check would count it as delivered.
const maxLine = 900

// Format says how a receiver takes a message.
type Format int

// The formats.
const (
	Plain Format = iota
	Slack        // also that of Mattermost, and of Discord under /slack
)

var (
	slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "`", "ˋ")
	mentions     = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`@((?i)channel|all|here|everyone)`) })
)

// encode returns a message as the receiver gets it. For Slack, that is one code block without markup or mentions. Similar
// characters replace the backtick and the "@" of a mention, since a receiver may strip invisible ones.
func (f Format) encode(message string) string {
	if f == Plain {
		return message
	}
	return "```\n" + mentions().ReplaceAllString(slackEscapes.Replace(message), "＠$1") + "```"
}

// clip shortens s, so that it takes at most size bytes in a message.
func (f Format) clip(s string, size int) string {
	return shorten(s, func(short string) bool { return len(f.encode(short)) <= size })
}

// clipForSubject is clip for the first line, which a command gets in ASCII.
func (f Format) clipForSubject(s string, size int) string {
	return shorten(s, func(short string) bool { return len(f.encode(asciiOnly(short))) <= size })
}

// shorten returns s if it fits, and otherwise its longest beginning that fits with an ellipsis.
func shorten(s string, fits func(string) bool) string {
	if fits(s) {
		return s
	}
	cut := func(n int) string { return strings.ToValidUTF8(s[:n], "") + "…" }
	return cut(sort.Search(len(s), func(n int) bool { return !fits(cut(n + 1)) }))
}

// fold ends each line of a message with a line break, and continues those longer than maxLine on further lines.
func fold(message string) string {
	const indent = "  " // at the start of a line, mail programs may take "~" for a command and "." for the end
	var folded strings.Builder
	for line := range strings.SplitSeq(message, "\n") {
		for len(line) > maxLine {
			end := foldPoint(line)
			folded.WriteString(line[:end] + "\n")
			line = indent + strings.TrimPrefix(line[end:], " ")
		}
		folded.WriteString(line + "\n")
	}
	return folded.String()
}

// foldPoint returns where to break a long line: between words if that fills half of it, and otherwise between characters.
func foldPoint(line string) int {
	if space := strings.LastIndexByte(line[:maxLine+1], ' '); space > maxLine/2 {
		return space
	}
	end := maxLine
	for end > maxLine-utf8.UTFMax && !utf8.RuneStart(line[end]) {
		end--
	}
	return end
}
