package consul

import (
	"cmp"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/rules/record"
)

// The first release uses the same keys and field names, but counts in milliseconds, where later ones have nanoseconds and
// microseconds. Its values keep their units when they are rewritten, since it may still read them. It would take a later
// release's TTL for months, so it must not rely on such a session: see the two methods named encoded.

// inMillis reports whether a stored duration counts milliseconds. No session is shorter than a second or longer than a day.
func inMillis(d time.Duration) bool { return d > 0 && d <= MaxTTL/time.Millisecond }

func decodeDuration(d time.Duration) time.Duration {
	if inMillis(d) {
		return d * time.Millisecond
	}
	return d
}

// decodeTime returns a stored time in microseconds.
func decodeTime(t record.Time) record.Time {
	const limit = 1e14 // 1973 in microseconds, and after the year 5000 in milliseconds
	if t > 0 && t < limit {
		return t * 1000
	}
	return t
}

// decode reads an entry of any release.
func (in *info) decode(data []byte) error {
	err := queued.Decode("an entry of the lock", data, in, &in.Format)
	if in.legacy = inMillis(in.TTL); in.legacy && in.Tail {
		in.Owner.Kind, in.Owner.MinHold = backend.Detached, true
	}
	in.TTL, in.Delay, in.Since, in.Until = decodeDuration(in.TTL), decodeDuration(in.Delay), decodeTime(in.Since), decodeTime(in.Until)
	return err
}

// encoded returns the entry as it is stored. To the first release, a detached lock looks like the rest of a --min-hold. So
// it refuses the token, and does not report a longer lease without extending the session.
func (in info) encoded() info {
	in.Tail = in.Owner.MinHold || !in.legacy && in.Until != 0
	if in.legacy {
		in.TTL, in.Delay, in.Since, in.Until = in.TTL/time.Millisecond, in.Delay/time.Millisecond, in.Since/1000, in.Until/1000
	}
	return in
}

// decode reads a group of any release.
func (g *group) decode(data []byte) error {
	err := queued.Decode("the key of the lock", data, g, &g.Format)
	g.convert(decodeDuration)
	if millis, ok := g.Settle.(float64); ok { // the first release's name for CrashDelay
		g.CrashDelay = max(g.CrashDelay, backend.Millis(int64(millis)))
	}
	return err
}

// encoded returns the group as it is stored. Unless the first release is a member, it finds a text where it expects a
// number. It then waits as for another program, and does not join a session that may be too short for it.
func (g group) encoded() group {
	g.Settle = "see crash_delay"
	if g.legacy {
		g.Settle = g.CrashDelay.Milliseconds()
		g.convert(func(d time.Duration) time.Duration { return d / time.Millisecond })
	}
	return g
}

// convert changes the unit of the TTLs and lock-delays. The group gets a new map of members.
func (g *group) convert(unit func(time.Duration) time.Duration) {
	members := make(map[string]member, len(g.Members))
	for token, m := range g.Members {
		m.TTL, m.Delay = unit(m.TTL), unit(m.Delay)
		members[token] = m
	}
	g.TTL, g.Delay, g.Members = unit(g.TTL), unit(g.Delay), members
}

// completeHolder adds what the first release writes only into the lock's key to the entry of an exclusive holder.
func (v *view) completeHolder() {
	if v.exclusive == nil {
		return
	}
	switch e := v.find(func(e *entry) bool { return e.session == v.lock.Session && e.Token == v.exclusive.Token }); {
	case e == nil:
	case e.legacy:
		e.info = *v.exclusive
		e.Held, e.Fence = true, cmp.Or(e.Fence, v.lock.ModifyIndex)
	case v.exclusive.Revoked:
		e.Revoked = true
	}
}
