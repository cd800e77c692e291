package mistakes

import (
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/file"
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
// is the URL of the default directory, or "" if that is unknown. Neither text includes the lock name, which may contain a password.
func WrongService(name string, variables []string, local string) (warning, hint string) {
	var useServer, stayLocal string
	switch {
	case IsServerURL(name):
		warning = "this URL was taken as a lock name instead of a --backend, so the lock is a local file that other hosts don't see"
		useServer = "write --backend URL NAME"
		stayLocal = "choose a lock name that isn't a URL, which also moves the lock"
	case len(variables) > 0:
		warning = "dlock reads DLOCK_BACKEND, not " + strings.Join(variables, " or ") + ", so locks are local files that other hosts don't see"
		useServer = "rename " + variables[0] + " to DLOCK_BACKEND"
		stayLocal = "give " + strings.Join(variables, " and ") + " a name that doesn't begin with DLOCK_"
	default:
		return "", ""
	}
	if isSafeToPaste(local) {
		stayLocal = "add: --backend " + text.ShellQuote(local)
	}
	return warning, "to lock on that server, " + useServer + backend.MovesLocks + ". To keep local locks and silence this warning, " + stayLocal
}

// isSafeToPaste reports whether the URL of a default directory also names the default directory on other hosts.
func isSafeToPaste(local string) bool {
	return local != "" && !file.HasRandomName(strings.TrimPrefix(local, "file://"))
}
