package file

import (
	"os"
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
	home, homeRisk, err := homeDir(os.Geteuid())
	if err != nil {
		return Options{}, failed("default lock directory", err)
	}
	dir := filepath.Join(home, userDir)
	if isServiceAccount(os.Geteuid(), home) {
		if dir, err = accountDir(dir, accountBase); err != nil {
			return Options{}, unavailable("default lock directory: this user cannot write to %s, and %v; choose a directory with --backend file:///dir", home, err)
		}
	}
	return Options{Dir: dir, Implicit: true, homeRisk: homeRisk}, nil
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
		home, _, err := homeDir(uid)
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
