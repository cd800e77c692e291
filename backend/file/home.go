package file

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/passwd"
	"github.com/dlock/dlock/internal/text"
)

// homeDir returns the home directory for the locks of a user. It prefers the password database to the environment, since a
// job must use the same directory under cron, in a shell and with sudo.
func homeDir(uid int) (string, risk, error) {
	if home := passwd.Local(uid).Home; filepath.IsAbs(home) {
		return home, risk{}, nil
	}
	ctx, former := context.Background(), formerHome(uid)
	if former != "" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, passwd.Patience)
		defer cancel()
	}
	own := passwd.Getent(ctx, uid).Home
	if own == "" {
		if u, err := user.LookupId(strconv.Itoa(uid)); err == nil && filepath.IsAbs(u.HomeDir) { // macOS has no getent
			return u.HomeDir, risk{}, nil
		}
	}
	home, r := chooseHome(uid, own, former)
	if !filepath.IsAbs(home) {
		return "", r, fmt.Errorf("user id %d has no home directory in the password database; choose a directory with --backend file:///dir", uid)
	}
	return home, r, nil
}

// formerHome returns HOME if releases up to 0.7.0 used it for this user, who is not in /etc/passwd.
func formerHome(uid int) string {
	if home := os.Getenv("HOME"); uid == os.Getuid() && os.Getenv("USER") != "" && filepath.IsAbs(home) {
		return home
	}
	return ""
}

// chooseHome returns the account's own home directory, unless that is unusable or the former one has locks.
func chooseHome(uid int, own, former string) (string, risk) {
	if former == "" {
		return own, risk{}
	}
	if !isUsableHome(own) {
		return former, risk{}
	}
	existing := existingDir(uid, former)
	switch {
	case existing == "":
		return own, risk{}
	case isSameFile(existing, existingDir(uid, own)):
		return former, risk{}
	}
	return former, risk{
		what: fmt.Sprintf("using the existing locks in %s because of HOME, but this account's home is %s, "+
			"so jobs with a different HOME are not excluded", existing, own),
		remedy: "while no job runs, move that directory to " + text.ShellQuote(filepath.Join(own, userDir)) +
			". If both exist, take its history to the second one with dlock copy, and then rename the first one instead",
	}
}

// isUsableHome reports whether home exists, and this process could keep locks in it.
func isUsableHome(home string) bool {
	return filepath.IsAbs(home) && !isMissing(home) &&
		unix.Access(nearestExisting(filepath.Join(home, userDir)), unix.W_OK|unix.X_OK) == nil
}

// existingDir returns the lock directory that this user already has with this home directory, or "".
func existingDir(uid int, home string) string {
	if dir := filepath.Join(home, userDir); unix.Access(dir, unix.X_OK) == nil {
		return dir
	}
	if !isServiceAccount(uid, home) {
		return ""
	}
	candidates, _ := accountCandidates(accountBase) // accountDir reports the error
	return chosen(candidates)
}

func isSameFile(a, b string) bool {
	var x, y unix.Stat_t
	return unix.Stat(a, &x) == nil && unix.Stat(b, &y) == nil && inodeOf(x) == inodeOf(y)
}
