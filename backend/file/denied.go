package file

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/passwd"
	"github.com/dlock/dlock/internal/text"
)

const deniedPage = "docs/backends/file.md#permission-denied"

// withOwner adds to a denial who owns the directory, or the parent that hides it. It leaves other errors alone.
func withOwner(dir string, err error) error {
	if !errors.Is(err, unix.EACCES) {
		return err
	}
	var st unix.Stat_t
	for unix.Stat(dir, &st) != nil {
		if dir == filepath.Dir(dir) {
			return err
		}
		dir = filepath.Dir(dir)
	}
	return fmt.Errorf("%w; %s belongs to %s, see "+deniedPage, err, dir, passwd.Describe(st.Uid))
}

// accessRemedy says how to open up one lock, given one of its files. It only offers a command to a user who could
// create new locks in that directory.
func accessRemedy(path string, owner uint32) string {
	if ext := filepath.Ext(path); ext != lockSuffix && ext != stateSuffix {
		path = filepath.Dir(path) // it's inside the state directory
	}
	base := strings.TrimSuffix(path, filepath.Ext(path))
	files := ""
	for _, file := range []string{base + lockSuffix, base + stateSuffix} {
		var st unix.Stat_t
		if unix.Lstat(file, &st) != nil {
			continue
		}
		if kind := st.Mode & unix.S_IFMT; kind == unix.S_IFLNK || (kind == unix.S_IFREG && st.Nlink > 1) {
			return "See " + deniedPage // the command would change whatever another user has linked here
		}
		files += " " + text.ShellQuote(file)
	}
	groups, _ := os.Getgroups() // an error leaves the primary group
	var parent unix.Stat_t
	switch {
	case os.Geteuid() == 0, int(owner) == os.Geteuid(), unix.Stat(filepath.Dir(path), &parent) != nil:
	case parent.Mode&unix.S_IWGRP != 0 && slices.Contains(append(groups, os.Getegid()), int(parent.Gid)):
		return fmt.Sprintf("To share this lock with the directory's group: sudo chgrp -hR %d%s && sudo chmod -R g+rwX%[2]s", parent.Gid, files)
	case int(parent.Uid) == os.Geteuid():
		return fmt.Sprintf("To give this lock to the directory's owner: sudo chown -hR %d%s", parent.Uid, files)
	}
	return "See " + deniedPage
}
