package engine

import (
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/patience"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/schedule"
)

// The defaults of dlock run and of package lock.
const (
	DefaultTTL   = 30 * time.Second
	DefaultGrace = 5 * time.Second
)

// DefaultTTLFor returns the default TTL, or a longer one if that is needed to survive Limits.Outage.
func DefaultTTLFor(limits backend.Limits, grace time.Duration) time.Duration {
	if limits.Outage == 0 {
		return DefaultTTL
	}
	return max(DefaultTTL, limits.TTLFor(limits.Outage, grace))
}

// Plan says which locks a run needs, and how it waits for them.
type Plan struct {
	Requests []backend.Request // without tokens. The first one gives the run its name
	Waiting  acquire.Options

	// Each of these lets a run with one request use a lock that is taken already. At most one may be set.
	Token     string    // borrow the lock of dlock acquire with this token, and never take another
	Reentrant bool      // reuse the lock of a dlock that has started this process, if there is one
	TokenFile TokenFile // resume the lock of the token in this file, or else store the new token there

	Step Step // describes this run to the lock that it borrows or reuses

	Command  []string
	Schedule schedule.Options
	MinHold  time.Duration // of the first lock, and of its member
	Pool     []string      // the members, if the first lock has a slot for each

	LockToSkip bool // a start with --cron asks for its locks even if it will skip, because its report names their tokens

	member backend.Request // what the requests for the members have in common
}

// Check is Limits.Check for a request that has no token yet.
func Check(limits backend.Limits, req backend.Request) error {
	req.Token = uuid.Nil.String()
	return limits.Check(req)
}

// complete returns the plan with the time limits of this service, and with all that follows from its other fields.
func (s *Service) complete(p Plan) Plan {
	limits := s.Limits()
	p.Requests = slices.Clone(p.Requests)
	for i := range p.Requests {
		p.Requests[i].Connect = limits.Connect
		p.Requests[i].Outage = patience.Starting(limits.Outage, p.Schedule.Period.ShortestGap())
	}
	if len(p.Pool) > 0 {
		p.Requests[0].Owner.Pool = p.Requests[0].Name
		p.member = p.Requests[0]
	}
	if p.keepsOnlyMember() {
		p.Requests[0] = waitingSlot(p.Requests[0], limits)
	}
	if p.Token != "" {
		p.Requests[0].NoWait = true // a step never waits for its lock, so it gets no wait's patience
	}
	p.Waiting.MinHold = p.MinHold > 0
	progressOf := p.Waiting.ProgressOf
	p.Waiting.Progress = func(name string) acquire.Progress {
		progress := progressOf(name)
		progress.Keep.Grace = p.Requests[0].Grace
		progress.Keep.Outage = limits.Outage
		return progress
	}
	return p
}
