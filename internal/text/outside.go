package text

import "strings"

// OutsideQuotes returns a server's message without the part from its first quote to its last. Servers quote the names and
// values that they repeat, and don't always escape them, so only the rest is certain to be the server's own words.
func OutsideQuotes(message, quote string) string {
	before, rest, _ := strings.Cut(message, quote)
	last := strings.LastIndex(rest, quote)
	if last < 0 { // there is no quote, or the server has cut the message short
		return before
	}
	return before + rest[last+len(quote):]
}
