package consul

import (
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/stored"
)

// info describes a waiter or a holder. It is the value of its key in the queue, and of the lock's
// key while it holds the lock exclusively. Times are on the clock of the agent that it uses, and
// only for people.
type info struct {
	queued.Format
	Token string        `json:"token"`
	Mode  backend.Mode  `json:"mode"`
	Owner backend.Owner `json:"owner"`
	TTL   time.Duration `json:"ttl"`   // of the session
	Delay time.Duration `json:"delay"` // the session's lock-delay
	Since record.Time   `json:"since"` // when it began to wait, or took the lock

	// Only holders have these.
	Held      bool        `json:"held,omitempty"`
	Fence     uint64      `json:"fence,omitempty"` // 0 if it is the index of the key's last change
	Until     record.Time `json:"until,omitempty"` // end of the lease if no process renews it
	Renewal   renewal     `json:"renewal,omitzero"`
	Revoked   bool        `json:"revoked,omitempty"`
	RevokedBy string      `json:"revoked_by,omitempty"`

	// See legacy.go.
	Tail   bool `json:"tail,omitempty"`
	legacy bool
}

// lasts returns how long a detached lock counts as held after its session was renewed. See hold.Detach.
func (in info) lasts() time.Duration {
	if in.Owner.MinHold {
		return 2 * in.TTL
	}
	return in.TTL
}

// group is the value of the lock's key while shared holders have the lock.
type group struct {
	queued.Format
	Shared  bool              `json:"shared"`
	TTL     time.Duration     `json:"ttl"`   // of the session that locks the key
	Delay   time.Duration     `json:"delay"` // the lock-delay of that session
	Members map[string]member `json:"members"`

	// CrashDelay is the longest lock-delay of members that crashed. It must follow when the last
	// member leaves.
	CrashDelay time.Duration `json:"crash_delay,omitempty"`
	Ended      bool          `json:"ended,omitempty"` // nobody can join, since the session is being ended

	// See legacy.go.
	Settle any `json:"settle,omitempty"`
	legacy bool
}

// member is what a shared holder needs from the session of the group.
type member struct {
	TTL   time.Duration `json:"ttl"`
	Delay time.Duration `json:"delay"`

	unknown stored.Unknown
}

// memberFields is member without its JSON methods.
type memberFields member

// UnmarshalJSON keeps unknown fields.
func (m *member) UnmarshalJSON(data []byte) (err error) {
	m.unknown, err = stored.Unmarshal(data, (*memberFields)(m))
	return err
}

// MarshalJSON adds the unknown fields.
func (m member) MarshalJSON() ([]byte, error) { return stored.Marshal(memberFields(m), m.unknown) }

// semaphore is the value of the lock's key while slots are used, in the format of api.Semaphore.
// Holders are sessions.
type semaphore struct {
	Limit   int
	Holders map[string]bool
}
