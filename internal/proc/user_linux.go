//go:build !portable

package proc

import (
	"os"
	"strconv"
	"strings"
)

// LocalUser returns the real user ID of a process. It reports false if that is hidden, or if the process is in a container.
func LocalUser(pid int) (uid int, ok bool) {
	status, _ := os.ReadFile(file(pid, "status"))
	for line := range strings.Lines(string(status)) {
		switch fields := strings.Fields(line); {
		case len(fields) > 1 && fields[0] == "Uid:":
			id, err := strconv.Atoi(fields[1])
			uid, ok = id, err == nil
		case len(fields) > 2 && fields[0] == "NSpid:": // it has a further number in its own namespace
			return 0, false
		}
	}
	return uid, ok && ours()
}
