package lint

import (
	"iter"
	"path"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Table is the text of one crontab.
type Table struct {
	Name   string // for messages
	Text   string
	Format Format
	Owner  string // of a table on this host: the user whose lines are checked
}

// Format says whether the lines of a table name a user after their schedule.
type Format int

// The formats of a crontab.
const (
	EitherFormat Format = iota // a file that may be installed in either place, and on any host
	UserFormat                 // crontab -l
	SystemFormat               // /etc/crontab and /etc/cron.d
)

const (
	blanks        = " \t"
	byteOrderMark = "\ufeff"
	ignoreComment = "dlock-lint: ignore"
)

// line is a line that starts a command.
type line struct {
	number    int
	schedule  string
	rest      string // the user, if any, and the command
	endsInCR  bool
	variables map[string]string // valid until the next line is read
}

// lines returns the lines with a command, except those that a comment exempts.
func (t Table) lines() iter.Seq[line] {
	return func(yield func(line) bool) {
		variables := map[string]string{}
		previous := ""
		for i, raw := range strings.Split(strings.TrimPrefix(t.Text, byteOrderMark), "\n") {
			text := strings.Trim(raw, blanks+"\r")
			comment, afterComment := strings.CutPrefix(previous, "#")
			exempt := afterComment && strings.HasPrefix(strings.TrimSpace(comment), ignoreComment)
			previous = text
			if text == "" || text[0] == '#' {
				continue
			}
			if name, value, ok := cutVariable(text); ok {
				variables[name] = value
				continue
			}
			schedule, rest := cutSchedule(text)
			if !exempt && !yield(line{i + 1, schedule, rest, strings.HasSuffix(raw, "\r"), variables}) {
				return
			}
		}
	}
}

// cutVariable reads a line such as NAME = "value".
func cutVariable(text string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(text, "=")
	name, value = unquote(name), unquote(value)
	return name, value, ok && !strings.ContainsAny(name, blanks)
}

func unquote(s string) string {
	s = strings.Trim(s, blanks)
	if last := len(s) - 1; last > 0 && s[0] == s[last] && strings.ContainsAny(s[:1], `'"`) {
		return s[1:last]
	}
	return s
}

func cutSchedule(text string) (schedule, rest string) {
	rest = strings.TrimPrefix(text, "-") // cronie does not log such a line
	if strings.HasPrefix(rest, "@") {
		return cutField(rest)
	}
	fields := make([]string, 5)
	for i := range fields {
		fields[i], rest = cutField(rest)
	}
	return strings.Join(fields, " "), rest
}

func cutField(text string) (field, rest string) {
	if i := strings.IndexAny(text, blanks); i >= 0 {
		return text[:i], strings.TrimLeft(text[i:], blanks)
	}
	return text, ""
}

// shellCommand returns what cron passes to the shell, and whether it has cut off the rest at a %.
func shellCommand(text string) (command string, cut bool) {
	for strings.HasPrefix(text, "-") { // cronie and the BSDs have options such as -n here
		_, text = cutField(text)
	}
	escaped := false
	for i, c := range text {
		if c == '%' && !escaped {
			text, cut = text[:i], true
			break
		}
		escaped = c == '\\' && !escaped
	}
	return strings.ReplaceAll(text, `\%`, "%"), cut
}

// savingProblems returns what cron may dislike about the way the file was saved. They are only warnings, since crons
// differ, and a deployment may still convert the file.
func (t Table) savingProblems() (found []Finding) {
	add := func(offset int, text, hint string) {
		found = append(found, Finding{File: t.Name, Line: 1 + strings.Count(t.Text[:offset], "\n"), Problem: Problem{Text: text, Hint: hint}})
	}
	if strings.HasPrefix(t.Text, byteOrderMark) {
		add(0, "the file starts with a byte order mark (BOM), which cron takes as part of this line", "save the file as UTF-8 without a BOM")
	}
	if i := strings.IndexByte(t.Text, '\r'); i >= 0 {
		add(i, "the file has Windows line endings (CRLF), and cron passes each carriage return on to the command", lineEndHint)
	}
	if last := strings.TrimSpace(t.Text[strings.LastIndexByte(t.Text, '\n')+1:]); last != "" && last[0] != '#' {
		add(len(t.Text), "the last line has no newline, so cron may ignore it or the whole file", "add a newline at the end")
	}
	return found
}

const lineEndHint = `convert the file: perl -pi -e 's/\r\n?/\n/g' FILE`

// lookup returns a variable that the crontab has set for the line.
func (l line) lookup(name string) (string, bool) {
	value, set := l.variables[name]
	if set && l.variables["BASH_ENV"] != "" { // that file may change it
		return unknownText, true
	}
	return value, set
}

// notUsers are programs that often come first in a line, beside wrappers and shells.
const notUsers = "cd dlock echo eval export logger printf sleep source ssh unset"

// cutUser returns the user of a line, and its command. In EitherFormat, it guesses whether the first word is a user.
func (t Table) cutUser(text string) (user, command string) {
	user, command = cutField(text)
	_, isWrapper := wrapperNamed(user)
	_, isShell := dialectOf(user)
	isCommand := isWrapper || isShell || syntax.IsKeyword(user) || among(notUsers, user)
	if next, _ := cutField(command); user == "dlock" && path.Base(next) == "dlock" {
		isCommand = false
	}
	looksLikeUser := !isCommand && userColumn().MatchString(text)
	if t.Format == SystemFormat || (t.Format == EitherFormat && looksLikeUser) {
		return user, command
	}
	return t.Owner, text
}
