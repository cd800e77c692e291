package redis

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/request/retry"
)

// Node is one Redis server, for the services that use plain commands or scripts of their own. Errors
// of its methods are *backend.ServiceError.
type Node struct{ b *Backend }

// Memory is how long a server remembers an unused lock.
const Memory = 30 * 24 * time.Hour

// resubscribePause is the time between two tries to subscribe.
const resubscribePause = 500 * time.Millisecond

// NewNode returns a Node for one server. It connects when it is first used.
func NewNode(opts Options) *Node {
	opts.isNode = true
	return &Node{New(opts)}
}

// Address returns the URL of the server without secrets.
func (n *Node) Address() string { return n.b.opts.address() }

// Connected reports whether the server has ever answered.
func (n *Node) Connected() bool { return n.b.connected.Load() }

// Close closes the connections.
func (n *Node) Close() error { return n.b.Close() }

// Settings checks the settings of the server for dlock doctor.
func (n *Node) Settings(ctx context.Context) []backend.Check {
	return n.b.checkNode(ctx, n.b.client(), n.Address()+": ")
}

// Requests returns the number of requests that the server has received.
func (n *Node) Requests(ctx context.Context) (uint64, error) { return n.b.Requests(ctx) }

// Keys returns the keys of a lock: the one that is the lock, which other programs use too, one for
// what dlock remembers about the lock, and the index of all locks in the namespace. The error is
// backend.ErrInvalid if no lock can have this name.
func (n *Node) Keys(name string) (lock, meta, index string, err error) {
	k, err := n.b.keys(name, "")
	if err != nil {
		return "", "", "", err
	}
	return k[keyLock], k[keyState], k[keyIndex], nil
}

// Names returns the sorted names of the locks that the server remembers.
func (n *Node) Names(ctx context.Context) ([]string, error) { return n.b.names(ctx) }

// Do sends plain commands together, and returns their replies: nil for a missing value. It returns the
// first error of any command. The other commands are executed all the same.
func (n *Node) Do(ctx context.Context, commands ...[]any) ([]any, error) {
	return call(ctx, n.b, func(ctx context.Context, client redis.UniversalClient) ([]any, error) {
		p := client.Pipeline()
		for _, c := range commands {
			p.Do(ctx, c...)
		}
		cmds, err := p.Exec(ctx)
		replies := make([]any, len(cmds))
		for i, c := range cmds {
			v, err := c.(*redis.Cmd).Result()
			if err != nil && !errors.Is(err, redis.Nil) {
				return nil, err
			}
			replies[i] = v
		}
		if errors.Is(err, redis.Nil) {
			err = nil
		}
		return replies, err
	})
}

// Run runs a script.
func (n *Node) Run(ctx context.Context, script *redis.Script, keys []string, args ...any) (Reply, error) {
	var unsent atomic.Bool
	reply, err := call(ctx, n.b, func(ctx context.Context, client redis.UniversalClient) (any, error) {
		reply, err := script.Run(ctx, client, keys, args...).Result()
		unsent.Store(errors.Is(err, context.Canceled)) // the client library only notices that before it sends a command
		return reply, rediscommon.NameCommand(script.Hash(), err)
	})
	if e, ok := errors.AsType[*backend.ServiceError](err); ok && unsent.Load() {
		e.Unchanged = true
	}
	list, _ := reply.([]any)
	return list, err
}

// RefuseReplica returns an error if the server is a replica that accepts writes. Call it after taking or renewing a lock.
func (n *Node) RefuseReplica(ctx context.Context) error { return n.b.refuseReplica(ctx) }

// Subscribe subscribes to a channel until ctx ends, and again whenever the connection breaks. It sends each message to
// messages. It sends 1 to changes when a subscription begins, and -1 when it ends. Messages in between are missed.
func (n *Node) Subscribe(ctx context.Context, channel string, messages chan<- string, changes chan<- int) {
	for ctx.Err() == nil {
		n.receive(ctx, channel, messages, changes)
		_ = retry.Sleep(ctx, resubscribePause)
	}
}

// receive reads one subscription until it fails or ctx ends.
func (n *Node) receive(ctx context.Context, channel string, messages chan<- string, changes chan<- int) {
	s := n.b.conn.Load().listeners.subscribe(channel)
	defer s.close()
	begun := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.life.Done():
			if begun {
				send(ctx, changes, -1)
			}
			return
		case message := <-s.messages:
			if !begun {
				begun = true
				send(ctx, changes, 1)
			}
			if message != "" {
				send(ctx, messages, message)
			}
		}
	}
}

// send sends a value, unless ctx ends first.
func send[T any](ctx context.Context, to chan<- T, value T) {
	select {
	case to <- value:
	case <-ctx.Done():
	}
}

// Reply is the reply of a script. Other programs may have written anything into the keys, so an
// element that is missing or has another type reads as its zero value.
type Reply []any

// Text returns a string.
func (r Reply) Text(i int) string { return element[string](r, i) }

// Number returns an integer.
func (r Reply) Number(i int) int64 { return element[int64](r, i) }

// List returns a list.
func (r Reply) List(i int) Reply { return element[[]any](r, i) }

func element[T any](r Reply, i int) (v T) {
	if i < len(r) {
		v, _ = r[i].(T)
	}
	return v
}
