package zookeeper

import (
	"context"
	"errors"

	"github.com/go-zookeeper/zk"
)

// A server that requires a kind of login, usually SASL, accepts the session. It then answers the first request with
// codeLoginRequired, ignores all others, and closes the connection. The client library doesn't know that code.
const codeLoginRequired = -124

var errLoginRequired = errors.New("the server requires a login")

// sendToAnyServer sends a request. If a server requires another kind of login, the session moves on to the next one, which
// may not have that setting yet. The error is errLoginRequired once there was a refusal for each server.
func (s *session) sendToAnyServer(ctx context.Context, send func(*zk.Conn) error) error {
	for range s.b.opts.Addrs {
		refusals, breaks := s.refusals.Load(), s.breaks.Load()
		err := s.request(ctx, send)
		ignored := is(err, zk.ErrConnectionClosed) && s.refusals.Load() > refusals && s.breaks.Load() == breaks
		if !ignored && !hasCode(err, codeLoginRequired) {
			return err
		}
	}
	return errLoginRequired
}
