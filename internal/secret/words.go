package secret

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// word is a name that marks a value as a secret. It is in lower case, and also counts at the end of a longer name.
type word struct {
	text    string
	short   bool // harmless names begin with it too, such as "passed" and "author"
	phrase  bool // people choose the value, so it may have spaces and look like prose
	refused bool // see InOption. Setting this for another word would reject URLs that work today
}

// words is dlock's only list of secret words. In output, an underscore also stands for a hyphen or for nothing.
var words = []word{
	{text: "password", phrase: true, refused: true},
	{text: "passphrase", phrase: true},
	{text: "passwd", refused: true},
	{text: "pass", short: true, refused: true},
	{text: "pwd", short: true, refused: true},
	{text: "pw", short: true},
	{text: "auth", short: true, refused: true},
	{text: "secret", refused: true},
	{text: "token", refused: true},
	{text: "credential"},
	{text: "access_key", refused: true},
	{text: "api_key"},
	{text: "secret_key"},
	{text: "private_key"},
}

// anyOf returns a regular expression for the words that pass the test.
func anyOf(test func(word) bool) string {
	var patterns []string
	for _, w := range words {
		if test(w) {
			patterns = append(patterns, strings.ReplaceAll(w.text, "_", "[_-]?"))
		}
	}
	return "(?i:" + strings.Join(patterns, "|") + ")"
}

func anyWord() string { return anyOf(func(word) bool { return true }) }

// InOption reports whether text contains an option such as "password=…", which a lock service's URL may only have after its "?".
func InOption(text string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(words, func(w word) bool { return w.refused && strings.Contains(text, w.text+"=") })
}

var secretOption = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(anyWord() + "=") })

// InQuery reports whether a URL has an option with a secret value after its "?".
func InQuery(url string) bool {
	return regexp.MustCompile(`[?&][\w-]*` + anyWord() + `=[^&]`).MatchString(url)
}
