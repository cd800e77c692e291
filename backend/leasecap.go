package backend

// LeaseCap limits the leases from before a service lowered its TTL. The zero value limits nothing.
//
// Only ZooKeeper shortens leases that it has already granted, when a session reconnects to a server that allows a shorter
// timeout. A renewal can't report it, since no renewal may get through afterwards.
type LeaseCap struct {
	// Lease has the lower TTL, and counts from the request that made the service lower it.
	Lease Lease
	// Lowered is closed when a lower LeaseCap replaces this one. It is nil if that never happens.
	Lowered <-chan struct{}
}

// LeaseCapper is a hold whose leases may be shortened. Their Full must be set, and must never grow, because it tells the
// leases from before a LeaseCap from those after it.
type LeaseCapper interface{ LeaseCap() LeaseCap }

// LeaseCapOf returns the current LeaseCap of a hold, which is zero unless the hold is a LeaseCapper.
func LeaseCapOf(hold any) LeaseCap {
	if s, ok := hold.(LeaseCapper); ok {
		return s.LeaseCap()
	}
	return LeaseCap{}
}

// Outdates reports whether l was granted before the service lowered its TTL.
func (c LeaseCap) Outdates(l Lease) bool { return c.Lease.Ends() && l.Full > c.Lease.Full }

// Apply returns what is left of l. That never ends later than l, because only a renewal proves that the lock is still held.
func (c LeaseCap) Apply(l Lease) Lease {
	if !c.Outdates(l) {
		return l
	}
	capped := c.Lease
	excess := max(0, capped.Deadline().Sub(l.Deadline()), capped.KillAt().Sub(l.KillAt()))
	capped.Sent = capped.Sent.Add(-excess)
	return capped
}
