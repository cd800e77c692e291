package secret

import "strings"

const base64Text = `[A-Za-z\d+/]+=*`

var (
	keyMarker  = lazily(`-----(BEGIN|END) [A-Z ]*PRIVATE KEY`)
	base64Word = lazily(base64Text)
	// lastKeyLine may be too short to look like Base64. It follows a hidden line, whose break may be escaped.
	lastKeyLine    = lazily(`(…(?:\n(?:.*[ \t])?|(?:\\+[rn]| )+))` + base64Text + `((?:\n.*|(?:\\+[rn]| )+)-----END )`)
	hiddenKeyLines = lazily(`…(?:(?:\s|\\+[rn]?)+…)*(?:(?:\s|\\+[rn])+-----END [A-Z ]*-----)?`)
)

// HasPrivateKey reports whether a program's output has the beginning or the end of a private key in PEM format.
func HasPrivateKey(output string) bool { return keyMarker().MatchString(output) }

// HidePrivateKeys hides all that looks like a line of a key. It doesn't rely on the key's first and last lines, because
// programs cut keys short, put a prefix before each line, and quote single lines in their errors.
func HidePrivateKeys(output string) string {
	output = base64Word().ReplaceAllStringFunc(output, func(word string) string {
		const shortest = 20
		if len(word) >= shortest && manyCapitals().MatchString(word) {
			return "…"
		}
		return word
	})
	output = lastKeyLine().ReplaceAllString(output, "$1…$2")
	return hiddenKeyLines().ReplaceAllString(strings.ReplaceAll(output, "-----\n…", "-----…"), "…")
}
