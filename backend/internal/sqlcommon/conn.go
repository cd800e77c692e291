package sqlcommon

import (
	"context"
	"net"
	"time"

	"github.com/dlock/dlock/backend/request/dial"
	"github.com/dlock/dlock/backend/request/retry"
)

// keepAlive detects within 30 seconds that the server's host is gone.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 4}

// Dial connects to a server. The caller ends the handshake after the login.
func Dial(ctx context.Context, network, address string) (*retry.Conn, error) {
	connecting := retry.Sent(ctx, address)
	conn, err := dial.Dialer{KeepAliveConfig: keepAlive}.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	connecting.Connected()
	return retry.BeginHandshake(ctx, conn, address), nil
}
