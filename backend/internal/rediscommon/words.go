package rediscommon

import (
	"strings"

	"github.com/dlock/dlock/internal/text"
)

// OwnWords returns an error of a server without the keys, channels and values that it repeats, since they contain the
// user's text.
func OwnWords(err error) string {
	const access = "no permissions to access the "
	words, _, _ := strings.Cut(err.Error(), ", with args beginning with:")
	if before, after, found := strings.Cut(words, access); found {
		return before + access + text.OutsideQuotes(after, "'")
	}
	return words
}
