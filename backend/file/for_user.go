package file

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/passwd"
)

// createForUser lets root create a user's default directory, with its missing parents, as that user's. Otherwise the user would
// lose all their locks, and ~/.local too. Any other directory may be meant for root alone, so the caller creates those, and
// reports any error.
func createForUser(path string) {
	home, _, isDefault := strings.Cut(filepath.Clean(path)+"/", "/"+userDir+"/")
	if os.Geteuid() != 0 || !isDefault {
		return
	}
	user, found := findResident(home)
	if !found {
		return
	}
	path = filepath.Join(user.home, userDir)
	d, err := openDir(nearestExisting(path), true)
	if err == nil && int(d.owner) != user.uid { // the user's link may have led here, and openSub follows none
		d.Close()
		d, err = openDir(nearestExisting(user.home), true)
	}
	if err != nil {
		return
	}
	defer d.Close()
	for name := range strings.FieldsFuncSeq(strings.TrimPrefix(path, d.Name()), func(r rune) bool { return r == '/' }) {
		asUsers := dir{File: d.File, perm: 0o700, owner: uint32(user.uid), gid: user.gid}
		if d, err = asUsers.openSub(name, true); err != nil {
			return
		}
		defer d.Close()
	}
}

// resident is a user who keeps the default locks in their home directory.
type resident struct {
	uid, gid int
	home     string // as in the password database
}

func findResident(home string) (resident, bool) {
	var st unix.Stat_t
	if unix.Stat(home, &st) != nil {
		uid, gid, found := passwd.WithHome(home)
		return resident{uid, gid, home}, found && !isServiceAccount(uid, home) && !isMissing(filepath.Dir(home))
	}
	// A home that belongs to root may be an empty mount point. For a service account with locks in /var/tmp, a usable
	// directory here would move them.
	elsewhere, _ := filepath.Glob(fmt.Sprintf("%s/dlock-%d-*/locks", accountBase, st.Uid))
	if st.Uid == 0 || (isServiceAccount(int(st.Uid), home) && len(elsewhere) > 0) {
		return resident{}, false
	}
	own, _, err := homeDir(int(st.Uid))
	return resident{int(st.Uid), int(st.Gid), filepath.Clean(own)}, err == nil && isSameFile(own, home)
}
