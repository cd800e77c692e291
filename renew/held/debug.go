package held

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/debuglog"
	"github.com/dlock/dlock/renew"
)

// loggedRenewer writes each renewal to the debug log. It also logs their starts, because dlock may exit while they hang.
type loggedRenewer struct {
	renew.Renewer
	name  string
	lease atomic.Pointer[backend.Lease] // from the last success
}

func withDebugLog(r renew.Renewer, name string, lease backend.Lease) renew.Renewer {
	if !debuglog.IsOn() {
		return r
	}
	logged := &loggedRenewer{Renewer: r, name: name}
	logged.lease.Store(new(lease))
	return logged
}

// LeaseCap implements backend.LeaseCapper, which the wrapper would otherwise hide.
func (r *loggedRenewer) LeaseCap() backend.LeaseCap { return backend.LeaseCapOf(r.Renewer) }

func (r *loggedRenewer) timeLeft() slog.Attr { return leaseLeft(r.LeaseCap().Apply(*r.lease.Load())) }

func (r *loggedRenewer) Renew(ctx context.Context) (backend.Lease, error) {
	began := time.Now()
	deadline, _ := retry.Deadline(ctx)
	debuglog.Event("renewing", debuglog.Lock(r.name), slog.Duration("timeout", deadline.Sub(began)), r.timeLeft())
	lease, err := r.Renewer.Renew(ctx)
	outcome := "renewal failed"
	if err == nil {
		outcome = "renewed"
		r.lease.Store(&lease)
	} else if ctx.Err() == context.Canceled {
		debuglog.Event("renewal canceled", debuglog.Lock(r.name), debuglog.Took(began))
		return lease, err
	}
	debuglog.Event(outcome, debuglog.Lock(r.name), debuglog.Server(retry.LastServer(ctx)), debuglog.Took(began),
		r.timeLeft(), debuglog.Err(retry.Explain(ctx, err)))
	return lease, err
}

func leaseLeft(lease backend.Lease) slog.Attr {
	if !lease.Ends() {
		return slog.Attr{}
	}
	return debuglog.Until("lease_left", lease.Deadline())
}
