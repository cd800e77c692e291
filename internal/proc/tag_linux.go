//go:build !portable

package proc

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// tagBit makes each tag far larger than a limit that a person would set.
const tagBit = 1 << 62

// namespaceBits keeps the tags of a container apart from those of its host, where the same PID may start at the same time.
var namespaceBits = sync.OnceValue(func() uint64 {
	const spread = 0x9e3779b97f4a7c15 // multiplicative hashing
	inode, _ := strconv.ParseUint(strings.Trim(Namespace(), "pid:[]"), 10, 64)
	return inode * spread
})

// Tag returns the tag for the descendants of p. No other process has the same one until the machine restarts.
func (p Process) Tag() Tag {
	const pidBits = 22
	if p.Start == 0 {
		return 0
	}
	return Tag(tagBit | ((p.Start<<pidBits|uint64(p.PID))^namespaceBits())%tagBit)
}

// SetTag gives a process a tag, or removes its tag if tag is 0. It returns the earlier one. It changes nothing if
// somebody has set a real limit, or if the process belongs to another user. A 32-bit kernel cannot store tags.
func SetTag(pid int, tag Tag) (old Tag) {
	var limit unix.Rlimit
	if unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit) != nil || limit.Cur < tagBit {
		return 0
	}
	_ = unix.Prlimit(pid, unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: cmp.Or(uint64(tag), limit.Max), Max: limit.Max}, nil)
	return asTag(limit.Cur)
}

// ReadTag returns the tag that a process carries, or 0.
func ReadTag(pid int) Tag {
	var limit unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit); err != nil && err != unix.ESRCH {
		text, _ := os.ReadFile(file(pid, "limits")) // slower, but also shows the limits of other users
		_, line, _ := strings.Cut(string(text), "Max file locks")
		_, _ = fmt.Sscan(line, &limit.Cur)
	}
	return asTag(limit.Cur)
}

func asTag(limit uint64) Tag {
	if limit/tagBit != 1 {
		return 0
	}
	return Tag(limit)
}
