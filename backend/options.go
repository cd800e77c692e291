package backend

import (
	"net/url"
	"slices"
	"strings"

	"github.com/dlock/dlock/internal/secret"
)

// urlOptions reads the options after the "?". Each must be ignored, or be known and be given once, with a value.
// Errors show no values, and no name that may be part of a password with an unescaped "?" or "&".
func urlOptions(query string, known, ignored []string) (map[string]string, error) {
	options := map[string]string{}
	afterSecret := false
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, value, ok := decodeOption(pair)
		isSecret := secret.InOption(name + "=")
		switch {
		case !ok:
			return nil, InvalidURL("cannot read the options after the ?. Write %% as %%25, and ; as %%3B")
		case !isSecret && secret.InOption(value):
			return nil, misplacedOption()
		case slices.Contains(known, name) && options[name] == "" && value != "":
			options[name] = value
		case slices.Contains(known, name):
			return nil, InvalidURL("?%s must be given once, with a value", name)
		case slices.Contains(ignored, name):
		case afterSecret:
			return nil, InvalidURL("unknown option after the password. Write an & in a password as %%26. Known options: %s", strings.Join(known, " "))
		case strings.Contains(query, "@"):
			return nil, InvalidURL("unknown option. Write a ? in a password as %%3F")
		case !isOptionName(name) || !strings.Contains(pair, "="):
			return nil, InvalidURL("unknown option. Write NAME=VALUE. Known options: %s", strings.Join(known, " "))
		default:
			return nil, InvalidURL("unknown option ?%s. Known options: %s", name, strings.Join(known, " "))
		}
		afterSecret = afterSecret || isSecret
	}
	return options, nil
}

// decodeOption decodes NAME=VALUE. In a user, a password or a database, a "+" is a plus sign, as it is before the "?".
func decodeOption(pair string) (name, value string, ok bool) {
	name, value, _ = strings.Cut(pair, "=")
	name, err := url.QueryUnescape(name)
	if err != nil || strings.HasSuffix(name, "password") {
		return name, decodeCredential(value), err == nil
	}
	if slices.Contains([]string{"user", "username", "dbname"}, name) {
		value = strings.ReplaceAll(value, "+", "%2B")
	}
	value, err = url.QueryUnescape(value)
	return name, value, err == nil && !strings.Contains(pair, ";")
}

func isOptionName(name string) bool {
	return name != "" && strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz0123456789_-.") == ""
}

// beforeOptions returns the part of a URL before the first "?NAME=" or "&NAME=".
func beforeOptions(text string) string {
	for i, r := range text {
		if r != '?' && r != '&' {
			continue
		}
		if name, _, found := strings.Cut(text[i+1:], "="); found && isOptionName(name) {
			return text[:i]
		}
	}
	return text
}

// misplacedOption returns the error for a secret in a part of the URL that messages would show.
func misplacedOption() error {
	return InvalidURL("a password is in the wrong place. Write USER:PASSWORD@HOST, a ? before the first option, and an & before each other one")
}
