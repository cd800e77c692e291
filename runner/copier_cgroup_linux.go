package runner

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/dlock/dlock/internal/proc"
)

// followDaemon moves a copier into the cgroup of a daemon that has its pipe open and has left our cgroup, as after su or
// systemd-run --scope. When our unit ends, systemd would otherwise wait for the copier and then kill it, which fails the unit and
// gives the daemon SIGPIPE.
func followDaemon(copier int, pipe fileID) {
	own := cgroupOf(os.Getpid())
	family, _ := proc.Family(os.Getpid()) // we have adopted the daemons
	for _, p := range proc.Descendants(family, os.Getpid(), nil) {
		if other := cgroupOf(p.PID); other != "" && other != own && hasOpen(p.PID, pipe) {
			moveToCgroup(copier, other)
			return
		}
	}
}

// cgroupOf returns the path of a process in the unified hierarchy (cgroups(7)), or "".
func cgroupOf(pid int) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	for line := range strings.Lines(string(text)) {
		if path, found := strings.CutPrefix(line, "0::"); found {
			return strings.TrimSuffix(path, "\n")
		}
	}
	return ""
}

// hasOpen reads the links instead of following them, since another file may be on a mount that hangs.
func hasOpen(pid int, pipe fileID) bool {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	entries, _ := os.ReadDir(dir)
	return slices.ContainsFunc(entries, func(fd os.DirEntry) bool {
		target, _ := os.Readlink(dir + fd.Name())
		return target == fmt.Sprintf("pipe:[%d]", pipe.inode)
	})
}

// moveToCgroup does nothing without the permission, which root has, and a user for their own units.
func moveToCgroup(pid int, path string) {
	if members, err := os.OpenFile("/sys/fs/cgroup"+path+"/cgroup.procs", os.O_WRONLY, 0); err == nil {
		_, _ = fmt.Fprint(members, pid)
		members.Close()
	}
}
