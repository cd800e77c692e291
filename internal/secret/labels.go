package secret

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// label is text that announces a secret.
type label struct {
	example string         // a line in which it finds the secret hunter2
	pattern *regexp.Regexp // the value starts where its last group does, or else after the match
	value   measure
}

// labels match the kinds of lines that name a secret, apart from command lines.
var labels = sync.OnceValue(func() []label {
	var (
		name      = anyWord()
		phrase    = anyOf(func(w word) bool { return w.phrase })
		longWord  = anyOf(func(w word) bool { return !w.short })
		looseName = `(?:` + longWord + `\w*|(?:` + name + `|(?i:[_-]key)|\b[a-z]+Key)(?:[_\d]\w*)?)` // such as DB_PASS_2
	)
	const (
		quote  = `\\?["']`
		level  = `\b(?i:error|fatal)\]?:? +`
		field  = `(?:^[\s\d|>*<:-]*|[{,] *|["'\x60]|` + level + `)[\w.-]*` // the start of a name in YAML, a header, a printed object or a log line
		quoted = `(b?` + quote + `)`
	)
	return []label{
		{`export DB_PASS=hunter2`,
			regexp.MustCompile(`^\s*(?:export )?\w*` + looseName + `=`), wholeValue},
		{`user=ann password=hunter2 host=db`,
			regexp.MustCompile(looseName + `(?:` + quote + `)?\]?\s*:?=>?\s*`), anyValue},
		{`{"token": "hunter2"}`,
			regexp.MustCompile(looseName + `(?:` + quote + `)?\s*:\s*\[?` + quoted), anyValue},
		{`<password>hunter2</password>`,
			regexp.MustCompile(`<[\w:-]*` + looseName + `>([^\s<]).*</`), wholeValue},
		{`Authorization: hunter2`,
			regexp.MustCompile(`(?i:authorization|(?:^|[<>] |["'])(?:set-)?cookie)(?:` + quote + `)?:\s*`), untilCause},
		{`CREATE USER ann IDENTIFIED BY 'hunter2'`,
			regexp.MustCompile(`(?i)(?:` + phrase + `|identified (?:with \S+ )?(?:by|as))[ (]+` + quoted), anyValue},
		{`{User:ann Password:hunter2}`,
			regexp.MustCompile(`[{\[ ]\w*` + name + `:([^\s:])`), structValue},
		{`db.password: hunter2`,
			regexp.MustCompile(field + phrase + `["']?: +`), unlessComplaint},
		{`using secret: hunter2`,
			regexp.MustCompile(looseName + `["']?: +`), lastWord},
		{`token hunter2 has expired`,
			regexp.MustCompile(name + `(?:["']?: *| +["']?)`), randomWord},
		{`sent Bearer hunter2`,
			regexp.MustCompile(`(?i)\bbearer +`), unlessPlainWord},
		{`ann:hunter2@tcp(db)/shop`,
			regexp.MustCompile(`:(\S+)@tcp\(`), untilHost},
	}
})

// options match the command-line options that are followed by a secret. A list of programs can never be complete, so add none.
var options = sync.OnceValue(func() []label {
	longWord := anyOf(func(w word) bool { return !w.short })
	return []label{
		{`backup --password hunter2`,
			regexp.MustCompile(`(?i)--(?:[\w-]*` + longWord + `|pass) +`), untilCause},
		{`curl -u ann:hunter2`,
			regexp.MustCompile(`(?i)[\s"'](?:-u|--user)[ =]?(\S+:\S)`), untilCause},
		{`curl -H 'X-Key: hunter2'`,
			regexp.MustCompile(`(?i)[\s"'](?:-H|--header) ?\S*(?:` + longWord + `|key): *`), untilCause},
		{`mysqldump -phunter2`,
			regexp.MustCompile(`\s["']?-p(\S)`), after(`(?i)mysql|mariadb`)},
		{`args: ['-phunter2']`,
			regexp.MustCompile(`[\s']-p(\S{4})`), after(`args: \[|^\s+'-p$`)},
		{`sshpass -p hunter2`,
			regexp.MustCompile(` -p *`), after(`\b(sshpass|mongo\w*|login)\b["']? `)},
		{`redis-cli -a hunter2`,
			regexp.MustCompile(`\s-a +`), after(`(redis|valkey)-cli`)},
	}
})

// harmless matches names that only sound like those of secrets, together with what follows them.
var harmless = lazily(`(?i)page_?token=|PasswordAuthentication=|--no-password\s|--[\w-]+ (is|option|flag|must|requires?)\s|(error|exception): `)

// span is the part of a line from start up to end.
type span struct{ start, end int }

// maxValues keeps the time for a line linear. After that many labels of one kind, the rest of the line is hidden.
const maxValues = 20

// valuesIn finds the secrets after these labels. The spans may overlap.
func valuesIn(line string, labels []label) (values []span) {
	exempt := harmless().FindAllStringIndex(line, maxValues)
	for _, l := range labels {
		for i, match := range l.pattern.FindAllStringSubmatchIndex(line, maxValues) {
			start := match[1]
			if len(match) > 2 {
				start = match[len(match)-2]
			}
			if i == maxValues-1 {
				values = append(values, span{start, len(line)})
			}
			if start == len(line) || slices.ContainsFunc(exempt, func(e []int) bool { return e[0] < start && start <= e[1] }) {
				continue
			}
			if value := line[start:][:l.value(line[:start], line[start:])]; !isBlank(value) {
				values = append(values, span{start, start + len(value)})
			}
		}
	}
	return values
}

var firstOption = lazily(`[\s"'](--?\w)`)

// argumentsIn finds the options with a secret. Each span starts at the command's first option, since others may have one too.
func argumentsIn(line string) []span {
	values := valuesIn(line, options())
	for i, v := range values {
		if m := firstOption().FindStringSubmatchIndex(line[:v.start]); m != nil {
			values[i].start = m[2]
		}
	}
	return values
}

// without replaces the spans with ellipses.
func without(line string, values []span) string {
	slices.SortFunc(values, func(a, b span) int { return a.start - b.start })
	var kept strings.Builder
	end := 0
	for i, v := range values {
		if i == 0 || v.start > end {
			kept.WriteString(line[end:v.start] + "…")
		}
		end = max(end, v.end)
	}
	return kept.String() + line[end:]
}
