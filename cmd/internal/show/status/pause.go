package status

import (
	"fmt"
	"io"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/schedule"
)

// Notice is a pause or a silence.
type Notice struct {
	state, by, reason string
	endsIn            time.Duration
}

// PauseNotice accepts nil, and then returns nil. So does SilenceNotice.
func PauseNotice(p *schedule.Pause) *Notice {
	if p == nil {
		return nil
	}
	return &Notice{"paused", withRemarks(p.Owner, nil), p.Owner.Reason, p.EndsIn}
}

// SilenceNotice is PauseNotice for a silence.
func SilenceNotice(s *schedule.Silence) *Notice {
	if s == nil {
		return nil
	}
	return &Notice{"silenced", s.By, s.Reason, s.EndsIn}
}

func pauseOf(s backend.Status) *Notice { return PauseNotice(schedule.PauseOf(s)) }

func silenceOf(s backend.Status) *Notice { return SilenceNotice(schedule.SilenceOf(s.Period)) }

// Describe returns a text such as "paused by ann@web1 until 2027-01-04 06:00:00: upgrade", or "" for nil.
func (n *Notice) Describe(now time.Time) string {
	if n == nil {
		return ""
	}
	words := fmt.Sprintf("%s by %s until %s", n.state, n.by, n.end(now).Format(time.DateTime))
	if n.endsIn < 0 {
		words += ", but the lock is still taken"
	}
	if n.reason != "" {
		words += ": " + n.reason
	}
	return words
}

func (n *Notice) end(now time.Time) time.Time { return now.Add(n.endsIn).Round(time.Second) }

type jsonNotice struct {
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	Until  time.Time `json:"until"`
	Left   float64   `json:"left_seconds"`
}

func (n *Notice) toJSON(now time.Time) *jsonNotice {
	if n == nil {
		return nil
	}
	return &jsonNotice{n.by, n.reason, n.end(now), n.endsIn.Seconds()}
}

func (r Report) writeNoticeMetrics(out io.Writer, locks []labeled[backend.Status]) {
	write := func(name, help string, of func(backend.Status) *Notice) {
		var series []labeled[Notice]
		for _, l := range locks {
			if n := of(*l.subject); n != nil {
				series = append(series, labeled[Notice]{n, fmt.Sprintf(`%s,by="%s",reason="%s"`, l.labels, labelValue(n.by), labelValue(n.reason))})
			}
		}
		metric[Notice]{name, help, func(n Notice) string { return fmt.Sprint(n.end(r.Time).Unix()) }}.write(out, series)
	}
	write("dlock_lock_paused_until_seconds", "When the pause ends, as a Unix time.", pauseOf)
	write("dlock_lock_silenced_until_seconds", "When the silence ends, as a Unix time.", silenceOf)
}
