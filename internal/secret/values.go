package secret

import (
	"regexp"
	"strings"
)

// measure returns the length of the secret at the start of rest, or 0 if there is none. before ends with its label.
type measure func(before, rest string) int

// verdicts are words with which an error goes on after it has quoted a setting.
const verdicts = `failed|refused|rejected|denied|expired|invalid|exited|returned|timed out`

var (
	// complaint tells an error such as "token: No such file" from a setting such as "token: abc".
	complaint = lazily(`(?i)` + verdicts + `|error|fail|fatal|unable|missing|required|incorrect|unauthori|forbidden|timeout|` +
		`\b(no|not|cannot|must|bad|wrong|empty|too|sorry|EOF)\b|n't\b`)

	// A space alone doesn't end a value without quotes. These do.
	cause     = lazily(`["'})\]]*(: | \()|[,;]? (` + verdicts + `)\b`)
	nextField = lazily(`[,;] [A-Za-z][\w.-]*[=:]| [A-Za-z][\w.-]*[=:]["']?[\w/]`)

	quotedValue = lazily(`^b?(?:("(?:\\.|[^\\])*?"|'(?:\\.|[^\\])*?')|(\\".*?[^\\]\\"|\\'.*?[^\\]\\'))(?:$|[\s,;:.)\]}]+(?:$|[\s"'\\])|\s|[,;]\w+=)`)
	opensQuote  = lazily(`^b?\\?["']`)
	firstWord   = lazily(`^\S*[^\s"'\x60,.:;)\]}]`)
	endsField   = lazily(`^(["'\x60]?\s*$|["'\x60,]| ?\}| +#)`)
	plainWord   = lazily(`^\pL\p{Ll}*$`)
	mixedWord   = lazily(`\pL.*[\d!@#$%^&*+]|[\d!@#$%^&*+].*\pL`)
	location    = lazily(`^["'(]?(\.*/|~/|\$|\w+://)`)
	blank       = lazily(`(?i)^(|""|''|(true|false|yes|no|null|none|<?nil>?|undefined)[,)}]*)$`)
)

func isBlank(value string) bool { return blank().MatchString(value) }

// untilCause measures a value, and any arguments or parameters after it, which may be secrets too.
func untilCause(_, rest string) int {
	if m := quotedValue().FindStringSubmatchIndex(rest); m != nil {
		return max(m[3], m[5])
	}
	if opensQuote().MatchString(rest) {
		return len(rest)
	}
	return lengthUntil(cause(), rest)
}

// anyValue measures the value of one setting among others.
func anyValue(before, rest string) int {
	value := rest[:untilCause(before, rest)]
	if opensQuote().MatchString(value) {
		return len(value)
	}
	return lengthUntil(nextField(), value)
}

func lengthUntil(end *regexp.Regexp, text string) int {
	if m := end.FindStringIndex(text); m != nil && m[0] > 0 {
		return m[0]
	}
	return len(text)
}

// wholeValue measures a value that has the rest of its line to itself, as in the output of env.
func wholeValue(before, rest string) int {
	if opensQuote().MatchString(rest) {
		return anyValue(before, rest)
	}
	return len(rest)
}

// structValue measures a field of a struct or map as Go prints them, such as {User:ann Password:abc}.
func structValue(before, rest string) int {
	if strings.LastIndexAny(before, "{[") <= strings.LastIndexAny(before, "}]") && !strings.Contains(rest, "}") {
		return 0
	}
	return anyValue(before, rest)
}

// unlessComplaint measures a phrase, which may also be an error that follows a password prompt.
func unlessComplaint(before, rest string) int {
	length := anyValue(before, rest)
	if !strings.ContainsAny(before, "{,\"'`") {
		length = wholeValue(before, rest)
	}
	if complaint().MatchString(rest[:length]) {
		return 0
	}
	return length
}

// lastWord measures a single word that ends its line or field, unless it is the cause of an error.
func lastWord(before, rest string) int {
	word := firstWord().FindString(rest)
	clause := before[strings.LastIndexAny(strings.TrimRight(before, `"': `), "{,")+1:]
	if !endsField().MatchString(rest[len(word):]) || complaint().MatchString(clause+word) || location().MatchString(word) {
		return 0
	}
	return len(word)
}

// randomWord measures a word that no sentence would have. Shorter ones are names such as oauth2 and x509.
func randomWord(_, rest string) int {
	const shortest = 7
	word := firstWord().FindString(rest)
	if len(word) < shortest || !mixedWord().MatchString(word) || location().MatchString(word) || strings.HasPrefix(word, ":") {
		return 0
	}
	return len(word)
}

func unlessPlainWord(_, rest string) int {
	word := firstWord().FindString(rest)
	if plainWord().MatchString(word) {
		return 0
	}
	return len(word)
}

// untilHost measures the password in a MySQL address such as ann:abc@tcp(db).
func untilHost(_, rest string) int {
	word, _, _ := strings.Cut(rest, " ")
	return strings.LastIndex(word, "@tcp(")
}

// after returns untilCause for lines that match context before the value.
func after(context string) measure {
	pattern := lazily(context)
	return func(before, rest string) int {
		if !pattern().MatchString(before) {
			return 0
		}
		return untilCause(before, rest)
	}
}
