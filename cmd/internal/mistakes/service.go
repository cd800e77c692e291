package mistakes

import (
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/internal/text"
)

// IsServerURL reports whether a word begins with the scheme of a lock service other than files, followed by "://".
func IsServerURL(word string) bool {
	word = strings.TrimSpace(word)
	_, rest, _ := strings.Cut(word, ":/")
	return strings.HasPrefix(rest, "/") && services.Find(word) != nil && !strings.HasPrefix(backend.SchemeOf(word), "file")
}

// WrongService returns the warning for a command that uses the default locks although the user meant a server, or "" if
// nothing suggests that. variables are the names of the unknown DLOCK_ variables whose value is a server's URL, and local
// is the URL of the default directory. Neither text includes the lock name, which may contain a password.
func WrongService(name string, variables []string, local string) (warning, hint string) {
	switch {
	case IsServerURL(name):
		warning = "this URL was taken as a lock name instead of a --backend, so the lock is a local file that other hosts don't see"
		hint = "to lock on that server, write --backend URL NAME"
	case len(variables) > 0:
		warning = "dlock reads DLOCK_BACKEND, not " + strings.Join(variables, " or ") + ", so locks are local files that other hosts don't see"
		hint = "to lock on that server, rename " + variables[0] + " to DLOCK_BACKEND"
	default:
		return "", ""
	}
	return warning, hint + ". To keep local locks and end this warning, add: --backend " + text.ShellQuote(local)
}
