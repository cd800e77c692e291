package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
)

// lease is a lease of etcd. etcd deletes the keys of the lease when it ends.
type lease struct {
	id   int64
	ttl  time.Duration
	sent boottime.Instant // just before the request that created or renewed it
	term int64            // of the leader at that time
}

// errLease means that a lease has ended. Another request can succeed with a new one.
var errLease = errors.New("the lease has ended")

func (l lease) lease() backend.Lease {
	return backend.NewLease(l.sent, l.ttl, l.ttl)
}

// grant creates a lease. etcd knows only whole seconds, and may raise the TTL.
func (b *Backend) grant(ctx context.Context, ttl time.Duration) (*lease, error) {
	answer := struct {
		Header  header
		ID, TTL int64 `json:",string"`
	}{}
	sent := boottime.Now()
	if err := b.call(ctx, "lease/grant", object{"TTL": int64(wholeSeconds(ttl) / time.Second)}, &answer, false); err != nil {
		return nil, err
	}
	if answer.ID == 0 || answer.TTL <= 0 {
		return nil, b.unproven()
	}
	return &lease{answer.ID, time.Duration(answer.TTL) * time.Second, sent, answer.Header.Term}, nil
}

func wholeSeconds(d time.Duration) time.Duration { return (d + time.Second - 1).Truncate(time.Second) }

// warnIfRaised says once that etcd has not granted the TTL.
func (b *Backend) warnIfRaised(l *lease, asked time.Duration) {
	if l.ttl >= asked+time.Second {
		b.raised.Do(func() {
			b.opts.Warn(fmt.Sprintf("%s has no leases shorter than %v, so that is the TTL", b.opts.String(), l.ttl))
		})
	}
}

// keepAlive renews a lease. The error is errLease if the leader does not know the lease.
//
// A leader that was replaced, and does not know it yet, also answers. The new leader would still end the lease at the
// old time, or has created a lease that the old one does not know. So the caller must read a key afterwards, which etcd
// answers only if a majority knows the leader. The renewal counts if both answers have the same term.
func (b *Backend) keepAlive(ctx context.Context, id int64) (lease, error) {
	var answer struct {
		Result *struct {
			Header header
			TTL    int64 `json:",string"`
		}
	}
	sent := boottime.Now()
	err := b.call(ctx, "lease/keepalive", object{"ID": id}, &answer, false)
	switch {
	case err != nil:
		return lease{}, err
	case answer.Result == nil:
		return lease{}, b.networkError(io.ErrUnexpectedEOF)
	case answer.Result.TTL <= 0:
		return lease{}, errLease
	}
	return lease{id, time.Duration(answer.Result.TTL) * time.Second, sent, answer.Result.Header.Term}, nil
}

// timeToLive returns the rest of a lease, rounded down to seconds. It does not renew it. As with keepAlive, the error is
// errLease for an unknown lease, and an old leader may answer.
func (b *Backend) timeToLive(ctx context.Context, id int64) (lease, error) {
	var answer struct {
		Header header
		TTL    int64 `json:",string"`
	}
	sent := boottime.Now()
	err := b.call(ctx, "lease/timetolive", object{"ID": id}, &answer, false)
	if err == nil && answer.TTL < 0 {
		err = errLease
	}
	return lease{id, time.Duration(answer.TTL) * time.Second, sent, answer.Header.Term}, err
}

// revoke ends a lease and deletes its keys. If this fails, the lease ends after its TTL.
func (b *Backend) revoke(ctx context.Context, id int64) { _ = b.tryRevoke(ctx, id) }

func (b *Backend) tryRevoke(ctx context.Context, id int64) error {
	if err := b.call(ctx, "lease/revoke", object{"ID": id}, &struct{}{}, false); !errors.Is(err, errLease) {
		return err
	}
	return nil
}

// discard ends a lease without keys, but does not wait for that. The write would delay the next holder and the end of this
// process. If the process ends first, the lease expires, as that of etcdctl lock does. Long leases would pile up, and a
// request that arrives late could take the lock again with its lease, so discard does wait in these cases.
func (b *Backend) discard(ctx context.Context, id int64, ttl time.Duration) {
	const delay, long = 100 * time.Millisecond, 10 * time.Minute
	if ttl > long || b.unanswered.Load() {
		b.revoke(ctx, id)
		return
	}
	time.AfterFunc(delay, func() {
		if !b.calls.Closed() {
			b.revoke(context.Background(), id)
		}
	})
}
