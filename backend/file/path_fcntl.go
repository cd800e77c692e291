package file

import (
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
)

// FcntlHolders returns the processes that have locked the file with fcntl(2), as far as this user can see them. Such a
// lock is separate from that of flock(2), so Inspect does not list it. FcntlHolders may open and close the file, which
// ends the caller's own fcntl locks on it.
func (p *Path) FcntlHolders() (holders []backend.Owner) {
	var st unix.Stat_t
	if unix.Stat(p.given, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil
	}
	pids := listedFcntlHolders(inodeOf(st))
	if len(pids) == 0 {
		pids = p.probeFcntl()
	}
	slices.Sort(pids)
	for _, pid := range slices.Compact(pids) {
		holders = append(holders, foreignOwner(max(pid, 0)))
	}
	return holders
}

// probeFcntl finds one holder that the kernel does not list. It takes no lock.
func (p *Path) probeFcntl() (pids []int) {
	fd, err := unix.Open(p.given, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	err = unix.FcntlFlock(uintptr(fd), unix.F_GETLK, &lock)
	if err != nil || lock.Type == unix.F_UNLCK || lock.Pid < 0 { // the BSDs report a lock of flock(2) with -1
		return nil
	}
	return []int{int(lock.Pid)}
}
