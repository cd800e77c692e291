//go:build !portable

package file

import (
	"cmp"
	"errors"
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
func readKernelLocks() kernelLocks {
	data, err := os.ReadFile("/proc/locks")
	if err != nil {
		return nil
	}
	return parseKernelLocks(string(data))
}

// parseKernelLocks parses lines such as
//
//	1: FLOCK  ADVISORY  WRITE 4242 08:01:131099 0 EOF
//	1: -> FLOCK  ADVISORY  WRITE 4243 08:01:131099 0 EOF
func parseKernelLocks(text string) kernelLocks {
	locks := kernelLocks{}
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		waiting := len(fields) > 1 && fields[1] == "->"
		if waiting {
			fields = append(fields[:1], fields[2:]...)
		}
		if len(fields) < 6 || fields[1] != "FLOCK" {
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

func parseInode(s string) (inode, bool) {
	parts := strings.Split(s, ":")
	if len(parts) != 3 {
		return inode{}, false
	}
	major, err1 := strconv.ParseUint(parts[0], 16, 32)
	minor, err2 := strconv.ParseUint(parts[1], 16, 32)
	number, err3 := strconv.ParseUint(parts[2], 10, 64)
	return inode{uint32(major), uint32(minor), number}, err1 == nil && err2 == nil && err3 == nil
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
	processes, _ := proc.List()
	slices.SortFunc(processes, func(a, b proc.Process) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
	for _, p := range processes {
		descriptors, _ := filepath.Glob("/proc/" + strconv.Itoa(p.PID) + "/fdinfo/*")
		for _, path := range descriptors {
			info, _ := os.ReadFile(path)
			if slices.Contains(parseKernelLocks(strings.ReplaceAll(string(info), "lock:", ""))[file], k) {
				k.pid = p.PID
				return k
			}
		}
	}
	return k
}
