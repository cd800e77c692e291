package schedule

import (
	"time"

	"github.com/dlock/dlock/backend"
)

// otherZoneShown is how long a start from another time zone is reported. A weekly job renews the report before it ends.
const otherZoneShown = 8 * day

// sighting is the last start with --cron that found the run of its expression in another time zone.
type sighting struct {
	At   millis `json:"t"` // on the clock of the service
	Host string `json:"h,omitempty"`
}

// noteZone stores a sighting if the run that makes r skip had other times than r. A start by hand says nothing
// about the time zone of its host.
func (rec *record) noteZone(r request, usedBy start) {
	if r.inOtherZone(usedBy) && !r.ByHand && !usedBy.ByHand {
		rec.OtherZone = sighting{millisOf(r.Started), briefHost(r.Host)}
	}
}

// recent returns the start, or nil if it is no longer reported.
func (s sighting) recent(now time.Time) *backend.LastRun {
	ago := now.Sub(s.At.time())
	if s.At == 0 || ago.Abs() >= otherZoneShown {
		return nil
	}
	return &backend.LastRun{Host: s.Host, Ago: max(0, ago)}
}
