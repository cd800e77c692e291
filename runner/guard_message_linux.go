//go:build !portable

package runner

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/proc"
)

// prepareStderr does the part of a write to a script's standard error that cannot block, and returns the rest, which also
// works after the script has died. Pipes, sockets and devices get the text at once. A file may be on a mount that hangs.
func prepareStderr(pid int, text []byte) (write func()) {
	link := fmt.Sprintf("/proc/%d/fd/2", pid)
	if target, _ := os.Readlink(link); !strings.HasPrefix(target, "/") || strings.HasPrefix(target, "/dev/") {
		_, _ = proc.WriteStderr(pid, text)
		return func() {}
	}
	file, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0) // O_PATH doesn't ask the file system to open it
	return func() {
		if n, _ := proc.WriteStderr(pid, text); n > 0 || err != nil {
			return
		}
		if fd, err := unix.Open(fmt.Sprint("/proc/self/fd/", file), unix.O_WRONLY|unix.O_APPEND|unix.O_NOCTTY|unix.O_NONBLOCK, 0); err == nil {
			_, _ = unix.Write(fd, text)
		}
	}
}
