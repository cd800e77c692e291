package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/passwd"
)

// forLockFiles corrects what a check says about a lock directory's permissions, if the files of the named lock have
// stricter ones. That happens if root created them, or if the directory was shared later.
func (d *doctor) forLockFiles(ctx context.Context, c backend.Check) backend.Check {
	isAboutDirectory := c.Name == "permissions" && d.b.Limits().Kind == "file"
	if !isAboutDirectory || d.Name == "" || c.Level == backend.Fail {
		return c
	}
	const hint = "see docs/backends/file.md#permission-denied"
	place := map[string]string{}
	for _, l := range backend.Locate(d.b, d.Name) {
		place[l.What] = l.Value
	}
	path := filepath.Join(place["directory"], place["file"])
	var dir, file unix.Stat_t
	switch _, err := d.b.Inspect(ctx, d.Name); {
	case errors.Is(err, backend.ErrDenied):
		return backend.Problem(c.Name, backend.Fail, hint, "%v", err)
	case unix.Stat(place["directory"], &dir) != nil, unix.Lstat(path, &file) != nil:
	case unix.Access(path, unix.R_OK) == unix.EACCES:
		return backend.Problem(c.Name, backend.Fail, hint, "this user can't open %s, which belongs to %s", path, passwd.Describe(file.Uid))
	case c.Level == backend.OK && dir.Mode&unix.S_IWGRP != 0 && !isReadableBy(dir.Gid, file):
		return backend.Problem(c.Name, backend.Warn, hint, "group %d can't open %s, which belongs to %s", dir.Gid, path, passwd.Describe(file.Uid))
	case c.Level == backend.OK && locksOut(dir.Uid, file):
		return backend.Problem(c.Name, backend.Warn, hint, "the directory's owner can't open %s, which belongs to %s", path, passwd.Describe(file.Uid))
	}
	return c
}

// locksOut reports whether another, known user can't read a file.
func locksOut(uid uint32, file unix.Stat_t) bool {
	if slices.Contains([]uint32{0, file.Uid, uint32(os.Geteuid())}, uid) || file.Mode&unix.S_IROTH != 0 {
		return false
	}
	account, err := user.LookupId(fmt.Sprint(uid))
	if err != nil {
		return false
	}
	groups, err := account.GroupIds()
	return err == nil && (file.Mode&unix.S_IRGRP == 0 || !slices.Contains(groups, fmt.Sprint(file.Gid)))
}

func isReadableBy(group uint32, file unix.Stat_t) bool {
	if file.Gid == group {
		return file.Mode&unix.S_IRGRP != 0
	}
	return file.Mode&unix.S_IROTH != 0
}
