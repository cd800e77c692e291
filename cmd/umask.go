package cmd

import (
	"sync"
	"syscall"
)

// relaxUmask lets this user enter the directories that dlock creates, even after "umask 177". It returns the user's mask,
// which the command must get.
var relaxUmask = sync.OnceValue(func() int {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask &^ 0o700)
	return mask
})
