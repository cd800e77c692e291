package consul

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/httpclient"
)

// session is a session of Consul. The keys that it has locked are deleted when it ends.
type session struct {
	id      string
	ttl     time.Duration
	delay   time.Duration    // the lock-delay of its keys if it ends without a release
	renewed boottime.Instant // just before the last successful request that created or renewed it
}

// lease returns the lease of a holder with this session. A session ends early if its agent leaves the cluster. Then others
// wait only for the lock-delay, so the lease is not longer. Usually Consul ends a session after twice its TTL.
func (s *session) lease() backend.Lease {
	ttl := s.ttl
	if s.delay > 0 {
		ttl = min(ttl, s.delay)
	}
	lease := backend.NewLease(s.renewed, ttl, ttl)
	lease.Extra = 2*s.ttl + s.delay - ttl
	return lease
}

// maxDelay is the longest lock-delay that Consul allows.
const maxDelay = time.Minute

// newSession creates a session without health checks. If ttl is shorter than the servers allow, the
// session gets their shortest TTL. A lock-delay is at least as long as the TTL, if Consul allows that.
func (b *Backend) newSession(ctx context.Context, name string, ttl, delay time.Duration) (*session, error) {
	c, err := b.client()
	if err != nil {
		return nil, err
	}
	for {
		if delay > 0 {
			delay = min(max(delay, ttl), maxDelay)
		}
		var made struct{ ID string }
		sent := boottime.Now()
		// Session().Create would replace a lock-delay of zero by 15 seconds.
		_, err := c.Raw().Write("/v1/session/create", map[string]any{
			"Name": "dlock: " + name, "TTL": ttl.String(), "Behavior": api.SessionBehaviorDelete,
			"LockDelay": delay.String(), "NodeChecks": []string{},
		}, &made, writing(ctx))
		if least := leastTTL(err); least > ttl {
			ttl = least
			continue
		}
		if err != nil {
			return nil, b.translate(ctx, c, err)
		}
		if made.ID == "" {
			return nil, b.unproven()
		}
		b.accepted.Store(true)
		return &session{id: made.ID, ttl: ttl, delay: delay, renewed: sent}, nil
	}
}

// leastTTL returns the shortest TTL that the servers allow if err says so. The error reads
// "Invalid Session TTL '1000000000', must be between [10s=24h0m0s]".
func leastTTL(err error) time.Duration {
	status, ok := errors.AsType[api.StatusError](err)
	if !ok {
		return 0
	}
	_, bounds, _ := strings.Cut(status.Body, "must be between [")
	least, _, _ := strings.Cut(bounds, "=")
	d, err := time.ParseDuration(least)
	if err != nil {
		return 0
	}
	return d
}

// renewSession makes a session last for its TTL from now. The error is ErrLost if it has ended.
func (b *Backend) renewSession(ctx context.Context, id string) error {
	c, err := b.client()
	if err != nil {
		return err
	}
	var renewed []struct{ ID string }
	// Session().Renew would drop the reason of an error.
	_, err = c.Raw().Write("/v1/session/renew/"+id, nil, &renewed, writing(ctx))
	if status, ok := errors.AsType[api.StatusError](err); ok && status.Code == http.StatusNotFound {
		return b.lost(sessionEnded)
	}
	if err == nil && (len(renewed) != 1 || renewed[0].ID != id) {
		return b.unproven()
	}
	return b.translate(ctx, c, err)
}

// awaitSessionEnd waits until a session has ended, at most for d.
func (b *Backend) awaitSessionEnd(ctx context.Context, id string, d time.Duration) error {
	c, err := b.client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, queryLimit(d))
	defer cancel()
	q := query(httpclient.Watch(ctx))
	q.WaitTime = d
	for {
		s, meta, err := c.Session().Info(id, q)
		if err != nil {
			return b.translate(ctx, c, err)
		}
		if s == nil || q.WaitIndex != 0 {
			return nil
		}
		q.WaitIndex = max(1, meta.LastIndex)
	}
}

// destroySession ends a session and deletes the keys that it has locked. If this fails, the session
// ends after its TTL.
func (b *Backend) destroySession(ctx context.Context, id string) { _ = b.tryDestroySession(ctx, id) }

func (b *Backend) tryDestroySession(ctx context.Context, id string) error {
	c, err := b.client()
	if err != nil {
		return err
	}
	_, err = c.Session().Destroy(id, writing(ctx))
	return b.translate(ctx, c, err)
}
