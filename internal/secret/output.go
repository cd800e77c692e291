package secret

import (
	"regexp"
	"strings"
	"sync"
)

// HideInOutput returns a line of a program's output without the secrets that it recognizes. URLs keep only their scheme and
// host, and an argument list with a secret only its program. If the rest of the line has a secret, nothing of it is left,
// since a value may contain spaces.
func HideInOutput(line string) string {
	for _, r := range urlRules() {
		line = r.pattern.ReplaceAllString(line, r.replacement)
	}
	if !hasSecret(line) {
		return line
	}
	if m := argumentList().FindStringSubmatch(line); m != nil && !hasSecret(m[1]+m[2]) {
		return m[1] + ", …" + m[2]
	}
	return "(a line with a secret is hidden)"
}

type rule struct {
	pattern     *regexp.Regexp
	replacement string
}

// urlRules shorten all URLs, because a key can have any name, or be part of the path.
var urlRules = sync.OnceValue(func() []rule {
	const rest = `(?:="[^\s,}]|[^\s"])*[^\s"'’)\]>.,:;]` // of a URL, without the punctuation after it
	return []rule{
		{regexp.MustCompile(`:\\/\\/`), "://"},                     // as escaped in JSON
		{regexp.MustCompile(`://[^\s/]*:[^\s/]*/\S*@\S*`), "://…"}, // a slash in the password hides where the host begins
		{regexp.MustCompile(`://[^\s/]*[?#;]\S*@\S*`), "://…"},     // and so does an @ in the query
		{regexp.MustCompile(`://[^\s/]*[",=][^\s/]*@\S*`), "://…"}, // or in a setting that follows the URL
		{regexp.MustCompile(`://[^\s/]*@`), "://"},
		{regexp.MustCompile(`(://[^\s/?#;"\\]+)[/?#;\\]` + rest), "$1/…"},
		{regexp.MustCompile(`(?i)(\burl: |> (GET|POST|PUT) )/` + rest), "$1/…"}, // HTTP clients print the path apart from the host
		{regexp.MustCompile(`(/[^\s?"]*)\?` + rest + `|\?[\w.%-]+=` + rest), "$1?…"},
	}
})

// listSeparators turns a printed list of arguments back into a command line.
var listSeparators = strings.NewReplacer(`', '`, " ", `', "`, " ", `", '`, " ", `", "`, " ", `","`, " ", `','`, " ", `\",\"`, " ", `" "`, " ", `' '`, " ")

func hasSecret(line string) bool {
	line = harmless().ReplaceAllString(line, "")
	return assignment().MatchString(line) || option().MatchString(listSeparators.Replace(line))
}

func lazily(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

var (
	// assignment matches a secret in a variable, an option, JSON or an HTTP header. A colon counts only between quotes, since
	// errors such as "cannot open 'token': Permission denied" have one.
	assignment = lazily(`(?i)((passw(or)?d|passphrase|secret|token|credential)\w*|(pass|pwd?|auth|(api|[_-])key)([_\d]\w*)?)` +
		`(["']?\s*=|\\?["']\s*:\s*\\?["'])|authorization["']?:|password: ['"]|:\S+@tcp\(`)

	// option matches a command-line option that is followed by a secret.
	option = lazily(`(?i)--[\w-]*(password|passphrase|token|secret|(api|access|secret)-?key) \S|--pass \S|` +
		`[\s"'](-u|--user)[ =]?\S+:\S|[\s"'](-H|--header) ?\S*(token|key):|` +
		`(?-i:(?i:mysql|mariadb).*\s["']?-p\S|(args: \[.*[\s']|^\s+')-p\S{4}|\b(sshpass|mongo\w*|login)\b["']?( .*)? -p ?\S|(redis|valkey)-cli.*\s-a \S)`)

	// harmless matches settings that only sound like secrets.
	harmless = lazily(`(?i)page_?token=|PasswordAuthentication=|--no-password\s|--[\w-]+ (is|option|flag|must|requires?)\s`)

	// argumentList matches a line with a list such as ['mysqldump', '-u', 'ann'], and captures what surrounds the arguments.
	argumentList = lazily(`^(.*?\[ ?["'][\w./][\w./-]*["']),(?: ?(?:'[^']*'|"[^"]*"|[^'"\]]))*(\].*)$`)
)
