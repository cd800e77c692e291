// Package envfile reads files that contain one value, such as a URL or a token.
package envfile

import (
	"errors"
	"slices"
	"strings"
)

// Value returns the only value in the text of a file, or "" if there is none. The line may be copied from an environment
// file, where it sets the variable. Nothing in it is expanded, since passwords contain "$" and "\". Errors show none of the text.
func Value(content, variable string) (string, error) {
	lines := slices.DeleteFunc(strings.FieldsFunc(content, func(r rune) bool { return r == '\n' || r == '\r' }), isComment)
	switch {
	case strings.Contains(content, "\x00"):
		return "", errors.New("this is a binary file, or UTF-16 without a byte order mark; save the URL as UTF-8")
	case len(lines) == 0:
		return "", nil
	case len(lines) > 1:
		return "", errors.New("expected one line with a URL, but there are more; remove the others, or begin them with #")
	}
	url := strings.TrimSpace(lines[0])
	if name, value, _ := strings.Cut(url, "="); strings.TrimSpace(strings.TrimPrefix(name, "export")) == variable {
		url = strings.TrimSpace(value)
	}
	if strings.IndexAny(url, `"'`) == 0 {
		quoted, rest, closed := strings.Cut(url[1:], url[:1])
		if !closed || !isComment(rest) {
			return "", errors.New("the quotes around the URL do not match; remove them")
		}
		return quoted, nil
	}
	url, _, _ = strings.Cut(url, " #")
	url, _, _ = strings.Cut(url, "\t#")
	return strings.TrimSpace(url), nil
}

// isComment reports whether text is blank or a comment.
func isComment(text string) bool {
	text = strings.TrimSpace(text)
	return text == "" || text[0] == '#'
}
