package runner

import "golang.org/x/sys/unix"

// filtered reports whether a seccomp filter may kill this process for a system call that it could do without.
// systemd's SystemCallFilter=~@resources does so for setpriority(2).
func filtered() bool {
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	return err == nil && mode != unix.SECCOMP_MODE_DISABLED
}
