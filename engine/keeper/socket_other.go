//go:build !linux || portable

package keeper

import (
	"net"
	"os"
)

// socketPrefix is not $TMPDIR, which may differ between the steps of a job.
const socketPrefix = "/tmp/"

func listen(addr *net.UnixAddr) (*net.UnixListener, error) {
	l, err := net.ListenUnix(addr.Net, addr)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(addr.Name, 0o600); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// peerOf trusts each client, since the mode of the socket admits only our user and root.
func peerOf(*net.UnixConn) peer { return peer{trusted: true} }
