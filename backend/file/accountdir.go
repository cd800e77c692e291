package file

import "path/filepath"

// This file recognizes the default lock directory of a service account that can't use its home directory.

// accountParent is the directory in which dlock creates it, as dlock-UID-RANDOM/locks.
const accountParent = "/var/tmp"

// HasRandomName reports whether dir is such a directory. Hints must never offer it for pasting: on another host, that
// would create a second one, which may become the account's default and so move the locks of its other jobs.
func HasRandomName(dir string) bool {
	matches, _ := filepath.Match(accountParent+"/dlock-*-*/locks", dir) // fails only for a bad pattern
	return matches
}
