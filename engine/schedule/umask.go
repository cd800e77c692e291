package schedule

import "github.com/dlock/dlock/backend"

// No crontab shows a job's umask, since PAM sets it. So a scheduled start stores it for dlock rerun, whose files could otherwise be
// readable by everyone. Only stricter bits are stored, because the start may be another host's, or older than an edit.

// strictUmask has the bits that a umask may add to the usual 022.
const strictUmask = 0o055

// UmaskOf returns what the umask of the last scheduled start had beyond 022.
func UmaskOf(p *backend.PeriodRecord) uint16 { return seenIn(p).Umask & strictUmask }
