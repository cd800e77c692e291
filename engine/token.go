package engine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/keeper"
)

// ErrInStep means that a step tries to release the lock under which it runs.
var ErrInStep = errors.New("still in use by the dlock run --token that has started this process")

// Renew extends the lock of dlock acquire with this token. A positive ttl replaces its TTL. The errors are those of
// Backend.Attach.
func (s *Service) Renew(ctx context.Context, name, token string, ttl time.Duration) (backend.Grant, error) {
	if _, err := s.statusFor(ctx, s.forToken(), name, token); err != nil {
		return backend.Grant{}, err
	}
	hold, err := s.attach(ctx, s.forToken(), name, token, ttl)
	if err != nil {
		return backend.Grant{}, err
	}
	return hold.Grant(), nil
}

// statusFor returns the state of a lock, or ErrLost for the token of a run that has left its lock to --min-hold. A user
// who may not read the state may still use a token.
func (s *Service) statusFor(ctx context.Context, p retry.Policy, name, token string) (backend.Status, error) {
	st, err := s.statusWith(ctx, p, name)
	switch {
	case backend.Retryable(err):
		return st, err
	case slices.ContainsFunc(st.Holders, func(h backend.Holder) bool { return h.Token == token && h.Owner.MinHold }):
		return st, backend.ErrLost
	}
	return st, nil
}

// Release frees the lock of dlock acquire with this token. It first stops the steps that run under it. The script of
// dlock acquire --pid goes on without its lock. The errors are ErrInStep, and those of Backend.Attach.
func (s *Service) Release(ctx context.Context, name, token string, say StepProgress) error {
	st, err := s.statusFor(ctx, s.forToken(), name, token)
	if err != nil {
		return err
	}
	h, err := holderIn(st, token)
	switch {
	case err != nil:
		return s.releaseToken(ctx, name, token)
	case h.Owner.Watched:
		return releaseScript(ctx, h)
	case h.Owner.Kind != backend.Detached:
		return backend.ErrRunning
	case acquire.IsInherited(token):
		return ErrInStep
	}
	return s.afterSteps(ctx, st, h, ending{released: true, say: say, free: func(ctx context.Context) error {
		return s.releaseToken(ctx, name, token)
	}})
}

// releaseToken frees a lock at once. ErrLost after a release with an unknown outcome means that this release has freed it.
func (s *Service) releaseToken(ctx context.Context, name, token string) error {
	var maybeReleased atomic.Bool
	err := s.query(ctx, s.forToken(), func(ctx context.Context) error {
		hold, err := s.b.Attach(ctx, name, token, 0)
		if err != nil {
			return err
		}
		if err = hold.Release(ctx, nil); err != nil && !errors.Is(err, backend.ErrLost) && !backend.Unchanged(err) {
			maybeReleased.Store(true)
		}
		return err
	})
	if errors.Is(err, backend.ErrLost) && maybeReleased.Load() {
		return nil
	}
	return err
}

// releaseScript asks the keeper of dlock acquire --pid to release its lock.
func releaseScript(ctx context.Context, h backend.Holder) error {
	ctx, cancel := context.WithTimeout(ctx, retry.QuerySilence)
	defer cancel()
	return keeperError(h, keeper.Release(ctx, h.Token))
}
