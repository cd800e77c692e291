package terminal

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Keyboard reads single keys from a terminal, without Enter and without an echo. Ctrl-C and Ctrl-Z still send their signals.
type Keyboard struct {
	In any // no key is ever pressed unless this is a terminal

	original *unix.Termios // nil while the terminal's settings are unchanged
}

// Pressed reports whether the user has typed key, and discards the keys before it. It does not wait.
func (k *Keyboard) Pressed(key byte) bool {
	fd, ok := k.foreground()
	if !ok || k.useSingleKeys(fd) != nil {
		return false
	}
	var typed [1]byte
	for {
		if n, _ := unix.Read(fd, typed[:]); n != 1 {
			return false
		}
		if typed[0] == key {
			return true
		}
	}
}

// Restore gives the terminal its original settings, until the next call of Pressed.
func (k *Keyboard) Restore() {
	if fd, ok := k.foreground(); ok && k.original != nil {
		_ = unix.IoctlSetTermios(fd, setTermios, k.original) // fails only if the terminal is gone
		k.original = nil
	}
}

// foreground returns the terminal if this process may use it. The kernel suspends a background job that tries.
func (k *Keyboard) foreground() (fd int, ok bool) {
	f, ok := k.In.(*os.File)
	if !ok {
		return 0, false
	}
	fd = int(f.Fd())
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return fd, err == nil && group == syscall.Getpgrp()
}

// useSingleKeys makes reads return at once. It must precede each read, since a shell resets the terminal of a suspended job.
func (k *Keyboard) useSingleKeys(fd int) error {
	current, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return err
	}
	if k.original == nil {
		k.original = current
	}
	wanted := *current
	wanted.Lflag &^= unix.ICANON | unix.ECHO
	wanted.Cc[unix.VMIN], wanted.Cc[unix.VTIME] = 0, 0
	return unix.IoctlSetTermios(fd, setTermios, &wanted)
}
