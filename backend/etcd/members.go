package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/backend/request/retry"
)

// host returns the address of a server. The numbers go round the hosts of the URL.
func (b *Backend) host(server uint32) string { return b.opts.Hosts[server%uint32(len(b.opts.Hosts))] }

// reply is the outcome of a request to one server.
type reply struct {
	server uint32
	body   io.ReadCloser
	err    error
}

// sendAs sends a request to one server after another, until one works. If a request that may be repeated is overdue, the
// next server gets it too, and the first answer counts. So a silent server costs little time, and a slow one isn't given up.
func (b *Backend) sendAs(ctx context.Context, c *client, r request) error {
	body, err := json.Marshal(r.in)
	if err != nil {
		return err
	}
	caller := ctx
	if r.path != watchPath { // a server's head start must not run out in our own queue
		turn, leave, err := b.limiter.Enter(ctx, b.host(b.server.Load()))
		if err != nil {
			return b.networkError(err)
		}
		defer leave()
		ctx = turn
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next, untried, running := b.server.Load(), len(b.opts.Hosts), 0
	replies := make(chan reply, untried)
	var overdue <-chan time.Time // of the last request
	askNext := func() {
		server := next
		if r.path != watchPath {
			overdue = time.After(headStart(ctx, b.host(server), untried))
		}
		next++
		untried--
		running++
		go func() {
			answer, err := b.post(ctx, c, server, body, r)
			replies <- reply{server, answer, err}
		}()
	}
	for askNext(); running > 0; {
		select {
		case <-overdue:
			b.server.CompareAndSwap(next-1, next) // so that another attempt does not wait for the same server
			if untried > 0 && !r.once && ctx.Err() == nil {
				b.unanswered.Store(true)
				askNext()
			}
		case got := <-replies:
			running--
			if err = b.readReply(got, r); !backend.Retryable(err) {
				if running > 0 { // it's the quickest
					b.server.Store(got.server)
				}
				return err
			}
			if r.path != watchPath && !backend.Unchanged(err) && !errors.Is(caller.Err(), context.Canceled) {
				b.unanswered.Store(true)
			}
			b.server.CompareAndSwap(got.server, got.server+1)
			repeatable := !r.once || backend.Unchanged(err)
			if untried > 0 && repeatable && ctx.Err() == nil {
				askNext()
			}
		}
	}
	return err
}

func (b *Backend) readReply(got reply, r request) error {
	if got.err != nil {
		return got.err
	}
	defer got.body.Close()
	if err := r.read(got.body); err != nil {
		return b.networkError(err)
	}
	return nil
}

// headStart returns how long to wait for a server before turning to the next one. untried includes this server. Each gets
// its share of the attempt, and at most a third of the time until a fixed deadline, such as the end of a lease.
func headStart(ctx context.Context, host string, untried int) time.Duration {
	d := httpclient.UsuallyOverdue
	if end, ok := retry.Deadline(ctx); ok {
		d = min(d, time.Until(end)/time.Duration(untried))
	}
	d = httpclient.Overdue(host, d)
	if end, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(end)/3)
	}
	return d
}
