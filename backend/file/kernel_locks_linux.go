//go:build !portable

package file

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// readKernelLocks reads /proc/locks (proc_locks(5)). It shows the locks of all processes that this
// process can see. The list is not a snapshot: a lock may be missing if others change while it is read.
func readKernelLocks() kernelLocks { return readLocks("/proc/locks", "FLOCK") }

// readLocks returns the locks of these kinds in /proc/locks, or in the fdinfo file of a descriptor.
func readLocks(path string, kinds ...string) kernelLocks {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	return parseKernelLocks(strings.ReplaceAll(string(data), "lock:", ""), kinds...)
}

// listedFcntlHolders returns the processes that /proc/locks shows with an fcntl(2) lock on a file.
func listedFcntlHolders(file inode) (pids []int) {
	for _, k := range readLocks("/proc/locks", "POSIX", "OFDLCK")[file] {
		switch {
		case k.waiting:
		case k.pid < 0: // the lock belongs to an open file
			pids = append(pids, k.withOpener(file, "OFDLCK").pid)
		default:
			pids = append(pids, k.pid)
		}
	}
	return pids
}

// parseKernelLocks parses lines such as
//
//	1: FLOCK  ADVISORY  WRITE 4242 08:01:131099 0 EOF
//	1: -> FLOCK  ADVISORY  WRITE 4243 08:01:131099 0 EOF
func parseKernelLocks(text string, kinds ...string) kernelLocks {
	locks := kernelLocks{}
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		waiting := len(fields) > 1 && fields[1] == "->"
		if waiting {
			fields = append(fields[:1], fields[2:]...)
		}
		if len(fields) < 6 || !slices.Contains(kinds, fields[1]) {
			continue
		}
		pid, err := strconv.Atoi(fields[4])
		file, ok := parseInode(fields[5])
		if err != nil || !ok {
			continue
		}
		locks[file] = append(locks[file], kernelLock{pid: pid, shared: fields[3] == "READ", waiting: waiting})
	}
	return locks
}

func parseInode(s string) (file inode, ok bool) {
	_, err := fmt.Sscanf(s, "%x:%x:%d", &file.major, &file.minor, &file.number)
	return file, err == nil
}

// listsAllLocks reports whether /proc/locks shows each lock on a file. It hides the locks of other containers and
// hosts. On Btrfs and overlay file systems, it may show another device than stat(2).
func listsAllLocks(path string) bool {
	var st unix.Statfs_t
	if pids, _ := os.Readlink("/proc/self/ns/pid"); pids != firstPIDs || unix.Statfs(path, &st) != nil {
		return false
	}
	magic := uint32(st.Type)
	return networkFS[magic] == "" && magic != unix.BTRFS_SUPER_MAGIC && magic != unix.OVERLAYFS_SUPER_MAGIC
}

// withLivingProcess returns the lock with a process that has its descriptor. The kernel names the process that took
// the lock, which has ended after "flock 9".
func (k kernelLock) withLivingProcess(file inode) kernelLock {
	if k.waiting || !errors.Is(unix.Kill(k.pid, 0), unix.ESRCH) {
		return k
	}
	return k.withOpener(file, "FLOCK")
}

// withOpener returns the lock with the oldest process that has its descriptor, if there is one.
func (k kernelLock) withOpener(file inode, kind string) kernelLock {
	processes, _ := proc.List()
	slices.SortFunc(processes, func(a, b proc.Process) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
	for _, p := range processes {
		descriptors, _ := filepath.Glob("/proc/" + strconv.Itoa(p.PID) + "/fdinfo/*")
		for _, path := range descriptors {
			if slices.Contains(readLocks(path, kind)[file], k) {
				k.pid = p.PID
				return k
			}
		}
	}
	return k
}
