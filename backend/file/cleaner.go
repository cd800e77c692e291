package file

import (
	"strings"

	"golang.org/x/sys/unix"
)

// keepFromCleaner keeps systemd-tmpfiles from removing a service account's files in /var/tmp, which it does after 30 days.
// It skips a locked directory, which protects all files while d is open, and files with the sticky bit.
func (b *Backend) keepFromCleaner(d *dir) {
	if b.opts.Implicit && strings.HasPrefix(b.opts.Dir, accountBase+"/") {
		_ = flock(d.File, unix.LOCK_SH|unix.LOCK_NB)
		d.cleaned = !d.shared()
	}
}

// makeSticky sets the sticky bit of a file in d, if it needs one. Only Linux lets a user do that, and only there does it matter.
func (d *dir) makeSticky(fd int) {
	if d.cleaned {
		_ = unix.Fchmod(fd, d.perm&0o666|unix.S_ISVTX)
	}
}

// makeNamedSticky is makeSticky for a file that may exist.
func (d *dir) makeNamedSticky(name string) {
	if f, err := d.openFile(name, unix.O_RDONLY); err == nil {
		d.makeSticky(int(f.Fd()))
		f.Close()
	}
}

// mayLosePeriod reports whether the period file is one that the cleaner removes, because an earlier release has written it.
func (l *lock) mayLosePeriod() bool {
	var st unix.Stat_t
	return l.state.cleaned && unix.Fstatat(l.state.fd(), periodName, &st, unix.AT_SYMLINK_NOFOLLOW) == nil && st.Mode&unix.S_ISVTX == 0
}

// keepPeriod is backend.PeriodRecord.Keep. It also covers the other files, which have the lock's name and its last run.
func (b *Backend) keepPeriod(name string) error {
	l, err := b.open(name)
	if err != nil {
		return err
	}
	defer l.close()
	l.dir.makeNamedSticky(l.base + lockSuffix)
	for _, file := range []string{mutexName, queueName, recordName, periodName} {
		l.state.makeNamedSticky(file)
	}
	return nil
}
