package redis

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
)

// MaxTTL is the longest lease.
//
// Deprecated: use [backend.MaxTTL].
const MaxTTL = backend.MaxTTL

// Batch is a good number of locks to read in one round trip.
//
// Deprecated: [Backend.Inspect] makes its own batches.
const Batch = 200

// Schemes lists the URL schemes of this service.
//
// Deprecated: use Find of the package backend/services.
var Schemes = []string{"redis", "rediss", "redis+unix", "redis+sentinel", "rediss+sentinel", "redis+cluster", "rediss+cluster"}

// Passing reports whether another request may succeed.
//
// Deprecated: use [backend.Retryable].
func Passing(err error) bool { return backend.Retryable(err) }

// Answered reports whether a failed request has ended, so that it cannot reach the server later.
//
// Deprecated: use [backend.Unchanged], since a script that failed may have changed something.
func Answered(err error) bool {
	_, fromServer := errors.AsType[redis.Error](err)
	return fromServer || !backend.Retryable(err)
}

// GivenUp returns the error of the last try, joined with the reason why it was the last.
//
// Deprecated: use a [backend.ServiceError].
func GivenUp(err, cause error) error {
	return &backend.ServiceError{Msg: err.Error(), Kind: backend.ErrUnavailable, Err: errors.Join(err, cause)}
}

// Check returns an error if no lock can have this name.
//
// Deprecated: use [Node.Keys].
func (n *Node) Check(name string) error {
	_, _, _, err := n.Keys(name)
	return err
}

// Forget removes a free lock from this server.
//
// Deprecated: use Forget of the service that the server belongs to.
func (n *Node) Forget(ctx context.Context, name string) error { return n.b.Forget(ctx, name) }

// The values of Answer.Why and Notice.Why.
//
// Deprecated: use the Kind and MinHold of a [backend.Owner].
const (
	Foreign = "foreign"
	Tail    = "tail"
)

// The messages of Redlock's former queue.
//
// Deprecated: use the package backend/redlock, with the types that each comment names.
type (
	// Claim is a [backend.Request] to one server.
	Claim struct {
		Name, Token, Owner string
		Kind               backend.OwnerKind
		Mode               backend.Mode
		TTL, Place         time.Duration
		Ticket             int64
		Slot, Attempt      int
	}

	// Answer is a [backend.Grant] or a [backend.BusyError] of one server.
	Answer struct {
		Held    bool
		Fence   uint64
		TTL     time.Duration
		Slot    int
		Ticket  int64
		Holders []NodeHolder
		Ahead   int
		Left    time.Duration
		Why     string
	}

	// Held is a [backend.Grant] that was found by its token.
	Held struct {
		Kind  backend.OwnerKind
		Fence uint64
		TTL   time.Duration
	}

	// Notice is a [backend.Wait] of one server.
	Notice struct {
		Head bool
		Left time.Duration
		Why  string
		Err  error
	}

	// NodeStatus is a [backend.Status] of one server.
	NodeStatus struct {
		Holders []NodeHolder
		Waiters []NodeWaiter
		Fence   uint64
		Err     error
	}

	// NodeHolder is a [backend.Holder] with the number of its slot.
	NodeHolder struct {
		backend.Holder
		Slot int
	}

	// NodeWaiter is a [backend.Waiter] with its position.
	NodeWaiter struct {
		backend.Waiter
		Token  string
		Ticket int64
	}
)
