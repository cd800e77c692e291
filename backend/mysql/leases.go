package mysql

import (
	"context"
	"slices"
	"time"

	"github.com/dlock/dlock/backend"
)

// aliveFor is how long a lease counts after its end if the holder's connection lives.
const aliveFor = time.Second

// correctLeases applies state.correct, and stores the result if later requests must know it. No question is asked about
// the token own, which belongs to this request.
func (s *session) correctLeases(ctx context.Context, id lockID, st *state, own string) error {
	alive, err := s.alive(ctx, slices.DeleteFunc(st.doubtful(), func(token string) bool { return token == own }))
	if err == nil && st.correct(alive) {
		_, _ = s.write(ctx, id, st) // if this fails, the next client corrects it
	}
	return err
}

// doubtful returns the tokens of the holders whose leases depend on their connections.
func (st *state) doubtful() (tokens []string) {
	for _, h := range st.Holders {
		if h.Owner.Kind == backend.Run && h.Expires <= st.now {
			tokens = append(tokens, h.Token)
		}
	}
	return tokens
}

// correct corrects the ends of leases, and reports whether later requests must know the result.
//
//   - No lease may have more left than its TTL, and no run starts in the future. The server's clock was set back then.
//   - If a lease has ended but the holder's connection lives, the clock was set forward. The lease
//     goes on, since the holder renews it.
//   - If the lease of a transaction (mode=pessimistic) has lost its connection, it ends after its
//     TTL. The holder needs that time to stop its command.
func (st *state) correct(alive map[string]bool) (changed bool) {
	if last := st.Last.NotAfter(st.now); last != st.Last {
		st.Last, changed = last, true
	}
	for i := range st.Holders {
		h := &st.Holders[i]
		connected, asked := alive[h.Token]
		switch transaction := h.Expires == 0; {
		case h.TTL > 0 && h.Expires > st.now.Add(h.TTL), transaction && asked && !connected:
			h.Expires, changed = st.now.Add(h.TTL), true
		case !transaction && connected:
			h.Expires = st.now.Add(aliveFor)
		}
	}
	return changed
}

// alive reports for each token whether its alive lock is held.
func (s *session) alive(ctx context.Context, tokens []string) (map[string]bool, error) {
	alive := map[string]bool{}
	for batch := range slices.Chunk(tokens, batchSize) {
		names := make([]string, len(batch))
		for i, token := range batch {
			names[i] = aliveLock(token)
		}
		users, err := s.callEach(ctx, "IS_USED_LOCK(?)", names)
		if err != nil {
			return nil, err
		}
		for i, token := range batch {
			alive[token] = !users[i].null
		}
	}
	return alive, nil
}

// keepLeases makes leases last on our clock for as long as an earlier state said. They may seem
// shorter because the server's clock was set forward since then. Only Detach shortens a lease.
func (st *state) keepLeases(earlier *state) {
	if earlier == nil {
		return
	}
	for i := range st.Holders {
		h := &st.Holders[i]
		for _, e := range earlier.Holders {
			if e.Token == h.Token && e.Owner.Kind == h.Owner.Kind && e.Expires != 0 && h.Expires != 0 {
				left := e.Expires.Sub(earlier.now) - st.read.Sub(earlier.read)
				h.Expires = max(h.Expires, st.now.Add(left))
			}
		}
	}
}

// see notes the state of the lock. The version of a row only grows, and Forget leaves the row of a waiter alone. So a lower
// version means that the row was deleted or restored, while its holders may still run.
func (a *acquisition) see(st *state) {
	if a.seen != nil && st.version < a.seen.version {
		a.lost.Vanished()
	}
	if len(st.Holders) > 0 || a.lost.Left() == 0 {
		var ttl time.Duration
		for _, h := range st.Holders {
			ttl = max(ttl, h.TTL)
		}
		a.lost.Held(st.holders(), ttl)
	}
	a.seen, a.newest = st, max(a.newest, st.version)
}
