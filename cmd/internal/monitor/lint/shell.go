package lint

import (
	"path"
	"regexp"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/syntax"
)

// dialectOf reports false for a program that is not a shell, or has a syntax of its own.
func dialectOf(shell string) (syntax.LangVariant, bool) {
	switch path.Base(shell) {
	case "sh", "dash", "ash":
		return syntax.LangPOSIX, true
	case "ksh", "mksh":
		return syntax.LangMirBSDKorn, true
	case "zsh":
		return syntax.LangZsh, true
	}
	return syntax.LangBash, path.Base(shell) == "bash"
}

func parseAs(dialect syntax.LangVariant, command string) (*syntax.File, error) {
	command = strings.ToValidUTF8(command, "_") // a shell accepts any bytes, such as a Latin-1 comment
	return syntax.NewParser(syntax.Variant(dialect)).Parse(strings.NewReader(command), "")
}

// parsePartlyKnown reads a script in which a variable stands for each part that isn't Known.
func parsePartlyKnown(script string) (*syntax.File, error) {
	return parseAs(syntax.LangBash, strings.NewReplacer(unknownWords, "${X}", unknownText, "${X}").Replace(script))
}

// lazyRegexp keeps the compilation out of every start of dlock.
func lazyRegexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// checkedLater matches the constructs in which the parser is stricter than the shells, which look at them only when
// they get there: arithmetic, here-documents, operators in ${…}, backquotes, subscripts and the keywords of bash.
var checkedLater = lazyRegexp(`\(\(|<<|\$\{(\}|\w*[^\w}])|\x60|[\w$\[]\[|\b(let|export|declare|time|function)\b|\]\]|!`)

// syntaxError is why a shell may refuse a command. It has nothing of the parser's message, which can quote a secret.
type syntaxError struct {
	open          string // what is still open at the end, or ""
	needsBash     bool
	insteadOfBash string // the advice for staying with /bin/sh, or ""
	certain       bool
}

func (l Linter) isDash(shell string) bool {
	return path.Base(shell) == "dash" || (path.Base(shell) == "sh" && l.ShIsDash)
}

// parse reads a command as a shell does. If the command only needs bash, there is both a script and an error.
func (l Linter) parse(shell, command string) (*syntax.File, *syntaxError) {
	dialect, known := dialectOf(shell)
	isDash := l.isDash(shell)
	script, err := parseAs(dialect, command)
	if err != nil { // /bin/sh is bash on many systems, and even dash accepts more than POSIX
		script, err = parseAs(syntax.LangBash, command)
		if err == nil && dialect == syntax.LangPOSIX && dashRefuses(script) {
			return script, &syntaxError{needsBash: true, certain: isDash}
		}
	}
	if err == nil {
		if isDash && copiesOutputToFile(script) { // dash only fails when it gets there, so the job may well run
			return script, &syntaxError{needsBash: true, insteadOfBash: "write >FILE 2>&1 instead of >&FILE"}
		}
		return script, nil
	}
	e := &syntaxError{}
	switch {
	case !syntax.IsIncomplete(err):
	case strings.Contains(err.Error(), "without closing quote"):
		e.open = "a quote"
	case strings.Contains(err.Error(), "without matching") && !strings.Contains(err.Error(), "]"): // only bash pairs those
		e.open = "a bracket"
	}
	wellKnown := dialect == syntax.LangPOSIX || dialect == syntax.LangBash
	bashAccepts := dialect == syntax.LangBash && strings.Contains(err.Error(), "inline variables cannot be arrays") // a=(1 2) job
	e.certain = known && (e.open != "" || (wellKnown && !bashAccepts && !checkedLater().MatchString(command)))
	if _, err := parseAs(dialect, strings.ReplaceAll(command, `\\`, `\`)); err == nil {
		e.certain = false // Debian's cron halves backslashes, and others don't
	}
	return nil, e
}

func dashRefuses(script *syntax.File) bool {
	for node := range syntax.Preorder(script) {
		switch n := node.(type) {
		case *syntax.ProcSubst, *syntax.ArrayExpr:
			return true
		case *syntax.Redirect:
			if n.Op == syntax.WordHdoc {
				return true
			}
		case *syntax.BinaryCmd:
			if n.Op == syntax.PipeAll {
				return true
			}
		}
	}
	return false
}

// mayBeDescriptor matches a number, the "-" that closes one, and a word of which nothing is known.
var mayBeDescriptor = lazyRegexp(`^[-\d` + unknownWords + `]*$`)

// copiesOutputToFile finds bash's >&FILE, in which dash expects a descriptor.
func copiesOutputToFile(script *syntax.File) bool {
	for node := range syntax.Preorder(script) {
		r, ok := node.(*syntax.Redirect)
		if ok && r.Op == syntax.DplOut && r.N == nil && !mayBeDescriptor().MatchString(Variables(anyVariables).expand(r.Word.Parts, false)) {
			return true
		}
	}
	return false
}

const (
	cutText = "cron cuts the command off at %"
	cutHint = `write \% instead, unless the file is for BusyBox or supercronic, which need a plain %`
)

// problem words the error. what names the text that has it, and useBash says how to run that with bash.
func (e syntaxError) problem(what, useBash string, cut bool) Problem {
	p := Problem{Text: what + " has a shell syntax error", Hint: "check its quotes, brackets and operators"}
	switch {
	case e.needsBash:
		p = Problem{Text: what + " uses bash syntax, but runs with /bin/sh", Hint: useBash}
		if e.insteadOfBash != "" {
			p.Hint = e.insteadOfBash + ", or " + useBash
		}
	case cut && e.open != "":
		p = Problem{Text: cutText + ", which leaves " + e.open + " open", Hint: cutHint}
	case cut:
		p = Problem{Text: cutText + ", which causes a shell syntax error", Hint: cutHint}
	case e.open != "":
		p.Text += ": it leaves " + e.open + " open"
	case !e.certain:
		p.Text = what + " may have a shell syntax error"
	}
	return p.errorIf(e.certain, badSyntax)
}
