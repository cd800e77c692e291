package backend

import (
	"context"
	"fmt"
)

type revokerKey struct{}

// WithRevoker returns a context for Backend.Revoke that names who revokes the lock, such as "ann@web1".
func WithRevoker(ctx context.Context, who string) context.Context {
	return context.WithValue(ctx, revokerKey{}, who)
}

// Revoker returns the name that WithRevoker has set, or "". A service stores it for the holder.
func Revoker(ctx context.Context) string {
	who, _ := ctx.Value(revokerKey{}).(string)
	return who
}

// RevokedBy returns an ErrRevoked that names who revoked the lock, if that is known.
func RevokedBy(who string) error {
	if who == "" {
		return ErrRevoked
	}
	return fmt.Errorf("%w (requested by %.200q)", ErrRevoked, who)
}
