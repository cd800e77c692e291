package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/dlock/dlock/backend"
)

// serverVersion is the answer to /version.
type serverVersion struct{ GitVersion string }

// datesRenewals reports whether the server updates the time in managedFields if only values change. Before Kubernetes
// 1.25, a Lease that is renewed all the time looks abandoned.
func (v serverVersion) datesRenewals() bool {
	var major, minor int
	_, _ = fmt.Sscanf(v.GitVersion, "v%d.%d", &major, &minor) // an unknown version counts as old
	return major > 1 || major == 1 && minor >= 25
}

// lastChange returns when a Lease was last changed, on the clock of the server, or zero if that is unknown. A time within
// clockMargin cannot end or shorten a lease. So only an earlier one costs a request for the version of the server.
func (b *Backend) lastChange(ctx context.Context, s *state) (changed time.Time, err error) {
	for _, m := range s.Metadata.Managed {
		if m.Time.After(changed) {
			changed = m.Time
		}
	}
	if s.Spec.Holder == "" || changed.IsZero() || time.UnixMicro(int64(s.now)).Sub(changed) <= clockMargin {
		return changed, nil
	}
	v := b.version.Load()
	if v == nil {
		v = &serverVersion{}
		if err := b.request(ctx, http.MethodGet, "/version", nil, v); backend.Retryable(err) {
			return changed, err
		}
		b.version.Store(v)
	}
	switch {
	case v.datesRenewals():
		return changed, nil
	case len(s.Holders) > 0: // dlock takes this time from the server's clock, and other programs from their own
		renewed, _ := time.Parse(timeFormat, s.Spec.Renewed)
		return renewed, nil
	}
	return time.Time{}, nil
}
