package redlock

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/redis"
)

// takeLimit is how long a release waits until a server has answered the request that takes the lock. If the release
// arrived first, it would find nothing to free.
const takeLimit = 500 * time.Millisecond

// client makes the requests of one token about one lock.
type client struct {
	b     *Backend
	name  string
	keys  []string
	claim claim
	taken []chan struct{} // one for each server, closed when the last take has ended there; nil without a take
}

// finished is the last attempt of a token. It is larger than that of any take, so that servers ignore a
// take that arrives after the release.
const finished int64 = 1 << 53

// The indexes of client.keys, in the order of lua/state.lua.
const (
	keyLock = iota
	keyMeta
	keyHolders
	keyPeriod
	keyIndex // this key and the later ones are not part of a lock's state
	keyWitness
)

func (b *Backend) client(name string, c claim) (client, error) {
	lock, meta, index, err := b.servers[0].Keys(name)
	return client{b: b, name: name, claim: c, keys: []string{
		keyLock: lock, keyMeta: meta, keyHolders: rediscommon.SideKey(meta, "h"), keyPeriod: rediscommon.PeriodKey(meta),
		keyIndex: index, keyWitness: rediscommon.WitnessKey(meta, c.Token),
	}}, err
}

// attempt returns the number of a new take. It is larger than those of earlier takes.
func (c client) attempt() int64 { return int64(c.b.clock()) / int64(time.Microsecond) }

// take is the request of lua/take.lua. Times are in milliseconds.
type take struct {
	Token   string            `json:"token"`
	TTL     int64             `json:"ttl"`
	Kind    backend.OwnerKind `json:"kind"`
	Mode    backend.Kind      `json:"mode"`
	N       int               `json:"n,string"` // Lua would round a large number
	Slot    int               `json:"slot"`     // preferred
	Server  int               `json:"server"`
	Servers int               `json:"servers"`

	Attempt   int64  `json:"attempt"`
	Fence     uint64 `json:"fence"`      // the largest one that the client has seen
	Restores  bool   `json:"restores"`   // a majority has just renewed this lease
	Waits     bool   `json:"waits"`      // store a witness if the lock is busy
	Witness   int64  `json:"witness"`    // the last attempt that stored a witness
	LostLease int64  `json:"lost_lease"` // for how many ms the server keeps the lock busy if it has lost that witness
}

// vote is the answer of one server to a take.
type vote struct {
	state          // before the take
	witness string // "stored", "lost" or empty
	slot    int
	drawn   uint64 // the least fencing token for a shared or slots holder
}

// parseVote reads the reply of lua/take.lua.
func parseVote(r redis.Reply) vote {
	return vote{state: parseState(r.List(1)), witness: r.Text(2), slot: int(r.Number(3)), drawn: uint64(max(r.Number(4), 0))}
}

// take completes t from the claim, and sends it. Like the other requests, it works on a copy of the client, since it may
// end after the next attempt has begun.
func (c client) take(ctx context.Context, s *server, t take) (vote, error) {
	t.Token, t.TTL, t.Kind, t.Slot = c.claim.Token, c.claim.TTL.Milliseconds(), c.claim.Owner.Kind, c.claim.slot
	t.Mode, t.N, t.Server, t.Servers = c.claim.mode.Kind, c.claim.mode.N, s.index, len(c.b.servers)
	r, err := s.run(ctx, c.keys, "take", encode(t), c.claim.encodeOwner())
	if err == nil {
		err = s.RefuseReplica(ctx)
	}
	return parseVote(r), err
}

// change returns a request for an operation of this token that follows its take.
func (c client) change(operation string, args ...any) request[struct{}] {
	return func(ctx context.Context, s *server) (struct{}, error) {
		c.awaitTake(ctx, s)
		_, err := s.run(ctx, c.keys, operation, append([]any{c.claim.Token}, args...)...)
		return struct{}{}, err
	}
}

// confirm writes the fencing token, and the history or the slot of a holder.
func (c client) confirm(attempt int64, h history) request[struct{}] {
	return c.change("confirm", h.Fence, h.encode(), c.name, c.claim.slot, attempt)
}

// renew extends the lease, and returns how much of it is left.
func (c client) renew(ctx context.Context, s *server) (time.Duration, error) {
	ctx = rediscommon.ForHolder(ctx, c.claim.Token)
	reply, err := s.run(ctx, c.keys, "renew", c.claim.Token, c.claim.slot, c.claim.TTL.Milliseconds(), string(c.claim.Owner.Kind), c.claim.encode(), c.name)
	if err == nil || errors.Is(err, backend.ErrLost) {
		err = cmp.Or(s.RefuseReplica(ctx), err)
	}
	return decodeRenewal(reply).left, err
}

// release releases what this attempt and earlier ones took. For ending, see remember_end in lua/lock.lua.
func (c client) release(attempt int64, fence uint64, ending []byte) request[struct{}] {
	return c.change("release", attempt, fence, ending)
}

// awaitTake gives a take that was sent before the chance to arrive first. If it arrives after the release and
// somebody else has used the lock in between, the server keeps the lock until the lease ends.
func (c client) awaitTake(ctx context.Context, s *server) {
	if c.taken == nil {
		return
	}
	select {
	case <-c.taken[s.index]:
	case <-time.After(takeLimit):
	case <-ctx.Done():
	}
}

// encode returns v as JSON. The types of this package always have one.
func encode(v any) []byte {
	text, _ := json.Marshal(v)
	return text
}
