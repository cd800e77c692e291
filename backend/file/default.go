package file

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
)

const (
	systemDir = "/var/lib/dlock"     // for root
	userDir   = ".local/state/dlock" // for other users, below their home directory
)

// Default returns where the locks are if the user has not configured a lock service. For a service account without a
// usable home directory, it creates a directory below /var/tmp.
func Default() (Options, error) {
	if os.Geteuid() == 0 {
		return Options{Dir: systemDir, Perm: 0o755, Implicit: true}, nil // users may see which names root uses
	}
	home, err := homeDir(os.Geteuid())
	if err != nil {
		return Options{}, failed("default lock directory", err)
	}
	dir := filepath.Join(home, userDir)
	if isServiceAccount(os.Geteuid(), home) {
		if dir, err = accountDir(dir, accountBase); err != nil {
			return Options{}, unavailable("default lock directory: this user cannot write to %s, and %v; name a directory with --backend file:///dir", home, err)
		}
	}
	return Options{Dir: dir, Implicit: true}, nil
}

// homeDir returns the home directory from the password database. It ignores the environment, since a job
// must use the same directory under cron, in a shell and with sudo.
func homeDir(uid int) (string, error) {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil && filepath.IsAbs(u.HomeDir) {
		return u.HomeDir, nil
	}
	// A static binary reads only /etc/passwd. getent also asks directory services.
	out, err := exec.Command("getent", "passwd", id).Output()
	if fields := bytes.Split(bytes.TrimSpace(out), []byte(":")); err == nil && len(fields) >= 6 && filepath.IsAbs(string(fields[5])) {
		return string(fields[5]), nil
	}
	return "", fmt.Errorf("user id %d has no home directory in the password database; name a directory with --backend file:///dir", uid)
}

// Elsewhere returns the path of the lock file with the same name in the other default directory: that of
// root, or that of the user who called sudo. It returns "" if that file does not exist. The two
// locks do not exclude each other, which may surprise.
func (b *Backend) Elsewhere(name string) string {
	if !b.opts.Implicit {
		return ""
	}
	other := systemDir
	if os.Geteuid() == 0 {
		uid, err := strconv.Atoi(os.Getenv("SUDO_UID"))
		if err != nil || uid == 0 {
			return ""
		}
		home, err := homeDir(uid)
		if err != nil {
			return ""
		}
		other = filepath.Join(home, userDir)
	}
	path := filepath.Join(other, baseName(b.opts.Namespace, name)+lockSuffix)
	if _, err := os.Lstat(path); err != nil {
		return ""
	}
	return path
}
