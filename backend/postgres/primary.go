package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

// hostLimit is how long dlock waits for the other servers after one has answered as a primary.
const hostLimit = time.Second

const (
	isReadOnly = "(pg_is_in_recovery() OR current_setting('transaction_read_only') = 'on')"

	// readRole returns isReadOnly. For a primary, it adds the number of the timeline in hexadecimal, and its cluster.
	readRole = "SELECT " + isReadOnly + ", CASE WHEN NOT " + isReadOnly + " THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END, " +
		"system_identifier FROM pg_control_system()"
)

// serverRole is the answer to readRole.
type serverRole struct {
	readOnly bool
	timeline timeline
}

func decodeRole(v values) serverRole {
	number, _ := strconv.ParseUint(v.text(1), 16, 32) // 0 if it is unknown
	return serverRole{readOnly: v.is(0), timeline: timeline{cluster: v.text(2), number: number}}
}

// connectPrimary returns a session on the newest primary among the servers of the URL. A former primary that boots again
// accepts writes too, so the first answer proves nothing. Among equals, the order of the URL decides.
func (b *Backend) connectPrimary(ctx context.Context) (*session, error) {
	if hosts := b.opts.hosts(); len(hosts) == 1 {
		return b.connectHost(ctx, hosts[0])
	}
	sessions, failures := b.askAll(ctx)
	var best *session
	for _, s := range sessions {
		switch {
		case s == nil:
		case best == nil:
			best = s
		case best.readOnly && !s.readOnly, best.timeline.before(s.timeline):
			best.end()
			best = s
		default:
			s.end()
		}
	}
	if best == nil {
		return nil, b.primaryFailure(failures)
	}
	b.newest.see(best.timeline)
	return best, nil
}

// errStandby is the cause of the error for a server that works, but accepts no writes.
var errStandby = errors.New("the server is read-only")

// primaryFailure returns the error that most likely comes from the primary. It gets one error for each server of the URL.
func (b *Backend) primaryFailure(failures []error) error {
	best := slices.MaxFunc(failures, func(x, y error) int { return weight(x) - weight(y) })
	if weight(best) != notServing {
		return best
	}
	// The primary may be among the other servers, for example with an expired certificate.
	for i, host := range b.opts.hosts() {
		if err := failures[i]; err.Error() != best.Error() && !errors.Is(err, errStandby) {
			_, server := networkAddress(host)
			return fmt.Errorf("%w. %s", best, strings.Replace(err.Error(), b.opts.address(), server, 1))
		}
	}
	return best
}

// The weights of errors, by how much they say about the primary.
const (
	unreachable = iota
	notServing  // the server is a standby or a former primary, or is starting or stopping
	otherAnswer
	wrongCredentials
)

func weight(err error) int {
	switch {
	case refused(err):
		return wrongCredentials
	case code(err) != "" && code(err) != cannotConnectNow:
		return otherAnswer
	case backend.Unchanged(err):
		return notServing
	}
	return unreachable
}

// askAll connects to all servers at once, and returns a session or an error for each, in the order of the URL. After the first
// session that can serve the request, it waits only briefly for the others.
func (b *Backend) askAll(ctx context.Context) ([]*session, []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	hurry := func() {
		limit := hostLimit
		if deadline, ok := retry.Deadline(ctx); ok {
			limit = min(limit, time.Until(deadline)/2) // the request needs the rest of its time
		}
		time.AfterFunc(limit, cancel)
	}
	hosts := b.opts.hosts()
	sessions, failures := make([]*session, len(hosts)), make([]error, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		all.Go(func() {
			s, err := b.connectCandidate(ctx, host)
			sessions[i], failures[i] = s, err
			if err == nil && (!s.readOnly || purposeOf(ctx).inspecting) {
				first.Do(hurry)
			}
		})
	}
	all.Wait()
	return sessions, failures
}

// connectCandidate makes a session on one of several servers, unless that cannot be the primary.
func (b *Backend) connectCandidate(ctx context.Context, host serverHost) (*session, error) {
	s, err := b.connectHost(ctx, host)
	if err != nil {
		return nil, err
	}
	if err := s.identify(ctx); err != nil {
		s.end()
		return nil, err
	}
	return s, nil
}

// identify reads the role and the timeline of the server.
func (s *session) identify(ctx context.Context) error {
	row, err := queryRow(ctx, s, decodeRole, readRole)
	if backend.Unchanged(err) { // some hosted services refuse the question about the timeline
		row, err = queryRow(ctx, s, decodeRole, "SELECT "+isReadOnly+", NULL, NULL")
	}
	switch {
	case err != nil:
		return err
	case row.readOnly && s.b.opts.Server.TargetSessionAttrs == "any":
		s.readOnly = true
		return nil
	case row.readOnly:
		return &backend.ServiceError{Msg: fmt.Sprintf(noPrimary, s.b.opts.address()), Kind: backend.ErrUnavailable, Err: errStandby, Unchanged: true}
	}
	s.timeline = row.timeline
	if newest := s.b.newest.get(); s.timeline.before(newest) {
		return unchanged(fmt.Sprintf("%s is a former primary: it is on timeline %d, and another server was on timeline %d; %s",
			s.server, s.timeline.number, newest.number, twoPrimariesHint))
	}
	return nil
}

// timeline is a branch in the history of a cluster. Each promotion of a standby starts one with a higher number. The zero value
// is unknown.
type timeline struct {
	cluster string
	number  uint64
}

func (t timeline) before(other timeline) bool {
	return t.cluster == other.cluster && t.number < other.number
}

// timelineMemory is how long a process refuses earlier timelines. It must end, since an administrator may go back to one.
const timelineMemory = 10 * time.Minute

// newestTimeline is the newest timeline that this process has used.
type newestTimeline struct {
	mu    sync.Mutex
	seen  timeline
	until boottime.Instant
}

func (n *newestTimeline) see(t timeline) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now := boottime.Now(); t != (timeline{}) && (!t.before(n.seen) || now >= n.until) {
		n.seen, n.until = t, now.Add(timelineMemory)
	}
}

func (n *newestTimeline) get() timeline {
	n.mu.Lock()
	defer n.mu.Unlock()
	if boottime.Now() >= n.until {
		return timeline{}
	}
	return n.seen
}
