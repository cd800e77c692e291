package boottime

import "golang.org/x/sys/unix"

// CLOCK_MONOTONIC of FreeBSD need not include suspend time.
const clockID = unix.CLOCK_MONOTONIC

// NamesBoots reports whether this system can distinguish one boot from another.
const NamesBoots = false

// BootID is empty. FreeBSD has kern.boot_id, but a dlock without an ID takes any ID in a file lock for the proof of a reboot,
// and would then drop a holder. So an ID could give a lock two holders during an upgrade.
func BootID() string { return "" }
