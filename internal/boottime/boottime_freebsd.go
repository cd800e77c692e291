package boottime

import "golang.org/x/sys/unix"

// CLOCK_MONOTONIC of FreeBSD need not include suspend time.
const clockID = unix.CLOCK_MONOTONIC

// NamesBoots reports whether this system can distinguish one boot from another.
const NamesBoots = false

// BootID is empty. FreeBSD has kern.boot_id, but 0.4.0 takes any ID in a file lock for the proof of a reboot there, and
// would drop a detached holder.
func BootID() string { return "" }
