package engine

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
)

// An inner dlock acquire --reentrant prints an inner token, which can use the lock but does not release it. That is the
// holder's token with another UUID version. So dlock recognises it without stored data, and no service accepts it, even from an
// earlier release.

// innerVersions maps the versions of dlock's tokens, random and dated, to the two that UUIDs derived from a name have.
var innerVersions = map[uuid.Version]uuid.Version{4: 5, 8: 3}

// innerToken returns the inner token for the token of a holder.
func innerToken(token string) string {
	for outer, inner := range innerVersions {
		if derived, ok := changeVersion(token, outer, inner); ok {
			return derived
		}
	}
	return token
}

// OuterToken returns the holder's token for an inner token. It returns any other text unchanged.
func OuterToken(token string) (_ string, wasInner bool) {
	for outer, inner := range innerVersions {
		if original, ok := changeVersion(token, inner, outer); ok {
			return original, true
		}
	}
	return token, false
}

func changeVersion(token string, from, to uuid.Version) (string, bool) {
	id, err := uuid.Parse(token)
	if err != nil || id.Variant() != uuid.RFC4122 || id.Version() != from {
		return "", false
	}
	id[6] = id[6]&0x0f | byte(to)<<4
	return id.String(), true
}

// RenewInner is Renew for an inner script, which cannot know the kind of its holder. If a dlock renews that lock already,
// RenewInner only checks it.
func (s *Service) RenewInner(ctx context.Context, name, token string, ttl time.Duration) (backend.Grant, error) {
	if grant, err := s.Renew(ctx, name, token, ttl); !errors.Is(err, backend.ErrRunning) {
		return grant, err
	}
	st, err := s.Status(ctx, name)
	if err != nil {
		return backend.Grant{}, err
	}
	h, err := holderIn(st, token)
	if h.Revoked {
		err = backend.ErrRevoked
	}
	return backend.Grant{Token: h.Token, Fence: h.Fence, Lease: backend.Lease{TTL: h.Left}}, err
}
