package schedule

import (
	"math"
	"math/rand/v2"
	"time"
)

// unlisted stands for any number of running steps for which the list has no room. Each adds its ID to Sum, and subtracts it
// at its end, so Sum is 0 when all have ended. If a lost answer makes a step do either twice, Sum does not return to 0, and a
// release only takes longer. A count could reach 0 too early.
type unlisted struct {
	ID      uint16 `json:"id"`      // tells a step whether it is still counted
	Sum     uint32 `json:"sum"`     // of the IDs of the steps
	Seconds int64  `json:"seconds"` // their longest grace period
	Fence   uint64 `json:"fence"`   // the highest fencing token of their holders
}

func (u unlisted) with(id uint32, grace time.Duration, fence uint64) unlisted {
	if u.ID == 0 {
		u.ID = 1 + rand.N[uint16](math.MaxUint16)
	}
	u.Sum += id
	u.Seconds = max(u.Seconds, int64(math.Ceil(grace.Seconds())))
	u.Fence = max(u.Fence, fence)
	return u
}

func (u unlisted) without(id uint32) unlisted {
	if u.Sum -= id; u.Sum == 0 {
		return unlisted{}
	}
	return u
}

// concerns reports whether the holder with this fencing token may have one of the steps.
func (u unlisted) concerns(fence uint64) bool { return u.ID != 0 && fence <= u.Fence }
