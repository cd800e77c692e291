package lint

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// These marks stand for the parts of an argument that are only known at run time. No real argument has a NUL.
const (
	unknownText  = "\x00"
	unknownWords = "\x00?\x00" // without quotes, the shell may split it
)

// wildcards are the characters with which a word may stand for the names of files.
const wildcards = "*?["

// Known reports whether all of an argument or a variable is known before the line runs.
func Known(value string) bool { return !strings.Contains(value, unknownText) }

// Ambiguous reports whether the arguments after dlock's flags may have another shape at run time: the first may turn
// into more flags, and those after -c may vanish.
func Ambiguous(args []string) bool {
	if len(args) > 3 && args[1] == "-c" && !slices.ContainsFunc(args[3:], Known) {
		return true
	}
	if len(args) > 1 && (args[1] == "--" || args[1] == "-c") {
		return strings.HasPrefix(args[0], unknownWords)
	}
	return len(args) > 0 && MayBeFlag(args[0])
}

// MayBeFlag reports whether an argument begins with something that is only known at run time.
func MayBeFlag(arg string) bool { return strings.HasPrefix(arg, unknownText) }

// differ reports whether two commands are different, whatever their unknown parts turn out to be.
func differ(first, second []string) bool {
	a := strings.Split(strings.Join(first, " "), unknownText)
	b := strings.Split(strings.Join(second, " "), unknownText)
	if len(a) == 1 && len(b) == 1 {
		return !slices.Equal(first, second)
	}
	agree := func(has func(s, part string) bool, x, y string) bool { return has(x, y) || has(y, x) }
	return !agree(strings.HasPrefix, a[0], b[0]) || !agree(strings.HasSuffix, a[len(a)-1], b[len(b)-1])
}

// Variables looks up a variable like os.LookupEnv. The value may not be Known.
type Variables func(name string) (value string, set bool)

// anyVariables are the variables after a command that may have set any of them.
func anyVariables(string) (string, bool) { return unknownText, true }

func (v Variables) with(name, value string) Variables {
	return func(wanted string) (string, bool) {
		if wanted == name {
			return value, true
		}
		return v(wanted)
	}
}

// arguments expands the words of a command. Wildcards stay as they are, as if no file matched.
func (v Variables) arguments(words []*syntax.Word) (args []string) {
	for _, w := range words {
		if value := v.valueOf(w.Parts[0]); len(w.Parts) == 1 && Known(value) {
			args = append(args, strings.Fields(value)...)
		} else {
			args = append(args, v.expand(w.Parts, false))
		}
	}
	return args
}

func (v Variables) expand(parts []syntax.WordPart, quoted bool) string {
	var word strings.Builder
	for _, part := range parts {
		switch p := part.(type) {
		case *syntax.Lit:
			word.WriteString(literal(p.Value, quoted))
		case *syntax.DblQuoted:
			word.WriteString(v.expand(p.Parts, true))
		case *syntax.SglQuoted:
			if p.Dollar {
				word.WriteString(unknownText)
			} else {
				word.WriteString(p.Value)
			}
		default:
			value := v.valueOf(p)
			if !quoted && strings.ContainsAny(value, blanks+unknownText) {
				value = unknownWords
			}
			word.WriteString(value)
		}
	}
	return word.String()
}

// longestValue keeps a line that repeats a variable from filling the memory.
const longestValue = 1000

// valueOf expands $NAME or ${NAME}. A variable that the crontab lacks is unknown, since cron and PAM set others.
func (v Variables) valueOf(part syntax.WordPart) string {
	p, ok := part.(*syntax.ParamExp)
	if !ok || p.Param == nil || int(p.End().Offset()-p.Pos().Offset()) > len("${"+p.Param.Value+"}") {
		return unknownText
	}
	if value, set := v(p.Param.Value); set && len(value) <= longestValue {
		return value
	}
	return unknownText
}

// literal removes the backslashes that the shell would.
func literal(text string, quoted bool) string {
	switch {
	case quoted:
	case strings.ContainsAny(text, "{$"): // bash may expand {a,b} or $'a'
		return unknownWords
	case strings.HasPrefix(text, "~/"):
		text = unknownText + text[1:]
	}
	var plain strings.Builder
	for i := 0; i < len(text); i++ {
		escapes := text[i] == '\\' && i+1 < len(text)
		if escapes && (!quoted || strings.ContainsAny(text[i+1:i+2], "$`\"\\")) {
			i++
		}
		plain.WriteByte(text[i])
	}
	return plain.String()
}
