package contend

import (
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
)

// Overtime returns how much longer than usual Acquire may need for its first answer, because of req.Outage and
// req.Connect.
func Overtime(req backend.Request) time.Duration {
	if req.Outage == 0 {
		return req.Connect
	}
	return retry.Outlast(req.Outage) + 2*req.Connect // for the last try in the outage, and for the one after it
}
