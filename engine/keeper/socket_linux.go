//go:build !portable

package keeper

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// socketPrefix makes the socket abstract. It needs no directory, and disappears with its process (unix(7)).
const socketPrefix = "@"

func listen(addr *net.UnixAddr) (*net.UnixListener, error) { return net.ListenUnix(addr.Net, addr) }

func peerOf(conn *net.UnixConn) (p peer) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return p
	}
	_ = raw.Control(func(fd uintptr) {
		if c, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			p = peer{pid: int(c.Pid), trusted: c.Uid == 0 || int(c.Uid) == os.Geteuid()}
		}
	})
	return p
}
