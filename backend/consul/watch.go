package consul

import (
	"context"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
)

// watchedLeast is the shortest blocking query of a holder.
const watchedLeast = 10 * time.Second

// Lost returns a channel that delivers an error when the lock is lost or revoked.
func (h *hold) Lost() <-chan error { return h.lost }

// watch starts to watch the lock.
func (h *hold) watch() {
	ctx, stop := context.WithCancel(forWatcher(context.Background()))
	h.lost, h.unwatch = make(chan error, 2), stop
	d := max(h.info.TTL, watchedLeast)
	go contend.ReportLoss(ctx, h.lost, h.b.watches.Holder(func(ctx context.Context) error {
		v, e, err := h.check(ctx)
		if err != nil {
			return err
		}
		p := e.pair
		if e.Mode.Kind == backend.Exclusive {
			p = v.lock
		}
		o := obstacle{keys: []*api.KVPair{p}, changes: true}
		_, err = h.b.awaitKeys(ctx, p.Key, p.ModifyIndex, d, o.gone)
		return err
	}))
	if h.info.Mode.Kind == backend.Shared {
		// When the session of the group ends, all members lose the lock. Its key would change with
		// each member that comes or goes.
		go contend.ReportLoss(ctx, h.lost, h.b.watches.Holder(func(ctx context.Context) error {
			v, _, err := h.check(ctx)
			if err != nil {
				return err
			}
			return h.b.awaitSessionEnd(ctx, v.lock.Session, d)
		}))
	}
}
