package redlock

import "errors"

// tally counts the answers to one request.
type tally struct {
	majority, veto    int // see the methods of Backend
	yes, busy, failed int
}

func (t *tally) add(err error) {
	switch {
	case err == nil:
		t.yes++
	case errors.Is(err, errBusy):
		t.busy++
	default:
		t.failed++
	}
}

func (t *tally) hasAgreed() bool { return t.yes >= t.majority }

func (t *tally) majorityWorks() bool { return t.yes+t.busy >= t.majority }

// isDecided reports whether the remaining servers can no longer change the outcome. Even if no majority can agree anymore,
// they may still make the difference between a busy lock and an outage.
func (t *tally) isDecided() bool {
	isOutage := t.failed >= t.veto
	isTaken := t.majorityWorks() && t.busy+t.failed >= t.veto
	return t.hasAgreed() || isOutage || isTaken
}
