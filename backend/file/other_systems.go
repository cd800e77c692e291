//go:build !linux || portable

package file

import (
	"os"

	"golang.org/x/sys/unix"
)

// exchange renames spare to name, since this system cannot exchange names.
func exchange(dir int, spare, name string) error { return unix.Renameat(dir, spare, dir, name) }

// readKernelLocks returns nil, since this system does not list its locks.
func readKernelLocks() kernelLocks { return nil }

// listsAllLocks returns false, since this system does not list its locks.
func listsAllLocks(string) bool { return false }

// withLivingProcess returns k, since this system does not list descriptors.
func (k kernelLock) withLivingProcess(inode) kernelLock { return k }

// listedFcntlHolders returns nil, since this system does not list its locks.
func listedFcntlHolders(inode) []int { return nil }

// mayBeOpenElsewhere returns true, since this system cannot tell.
func mayBeOpenElsewhere(*os.File) bool { return true }
