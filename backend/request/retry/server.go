package retry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/debuglog"
)

const (
	// maxLearned limits the timeout that slow answers lead to, so that a fresh attempt still fits into every budget.
	maxLearned = 10 * time.Second
	// slowAnswer is the answer time from which a message calls a server slow.
	slowAnswer = 500 * time.Millisecond
	// slowConnect is the time from which connecting counts as progress.
	slowConnect = 250 * time.Millisecond
)

// server is what this process has learned about the server at one address.
type server struct {
	address string

	mu      sync.Mutex
	slowest time.Duration // of the recent answers
	last    time.Duration // the time that the last answer took
	lastAt  time.Time     // when it arrived
	usedUp  time.Duration // the timeout of OnServer that has expired last, or 0 if the last one hasn't
}

var servers sync.Map // from an address to its *server

func serverAt(address string) *server {
	s, found := servers.Load(address)
	if !found {
		s, _ = servers.LoadOrStore(address, &server{address: address})
	}
	return s.(*server)
}

// Request is a request on its way to a server.
type Request struct {
	timer  *timer
	server *server
	sent   time.Time
}

// Sent notes that a request leaves for the server at address, which must contain no secret. If that server has been slow,
// the timeouts of ctx wait longer for this answer.
func Sent(ctx context.Context, address string) Request {
	r := Request{timerOf(ctx), serverAt(address), time.Now()}
	wait := r.server.timeout()
	for t := r.timer; t != nil; t = t.outer {
		t.expect(r.server, r.sent, wait)
	}
	return r
}

// Answered notes that the server has answered, and learns how long that took.
func (r Request) Answered() {
	took := time.Since(r.sent)
	r.server.mu.Lock()
	r.server.slowest = max(took, r.server.slowest/4*3)
	r.server.last = took
	r.server.lastAt = r.sent.Add(took)
	r.server.mu.Unlock()
	if took >= slowAnswer {
		debuglog.Event("slow answer", debuglog.Server(r.server.address), debuglog.Took(r.sent))
	}
	r.Progressed()
}

// Progressed is Answered for an answer whose delay says nothing about the next one, such as the end of a wait on the server.
func (r Request) Progressed() {
	now := time.Now()
	for t := r.timer; t != nil; t = t.outer {
		t.answer(r.sent, now)
	}
}

// Connected is Progressed for a new TCP connection, and reports whether it counts. A quick one doesn't, because the kernel of a
// server that hangs still accepts connections.
func (r Request) Connected() bool {
	isSlow := time.Since(r.sent) >= slowConnect
	if isSlow {
		r.Progressed()
	}
	return isSlow
}

// Timeout returns how long to wait for one answer of the server at address: the usual time, or longer after slow answers.
// Silence doesn't lengthen it.
func Timeout(address string, usual time.Duration) time.Duration {
	return max(usual, serverAt(address).timeout())
}

func (s *server) timeout() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(2*s.slowest, maxLearned)
}

// OnServer is WithTimeout for one of several servers, which a client soon gives up to ask another. If that server has used
// up its last timeout, this one is twice as long, since all of them may be slow.
func OnServer(ctx context.Context, address string, usual time.Duration) (context.Context, context.CancelFunc) {
	s := serverAt(address)
	s.mu.Lock()
	d := max(usual, min(2*s.usedUp, maxLearned))
	s.mu.Unlock()
	t := newTimer(ctx, d, timeout)
	return t, sync.OnceFunc(func() {
		finished := t.Err() == nil
		t.stop()
		s.mu.Lock()
		defer s.mu.Unlock()
		if t.hasExpired() {
			debuglog.Event("server timed out", debuglog.Server(address), debuglog.Took(t.began))
			s.usedUp = d
		} else if finished {
			s.usedUp = 0
		}
	})
}

// LastServer returns the address to which the last request under ctx was sent, or "".
func LastServer(ctx context.Context) string {
	if s := serverOf(ctx); s != nil {
		return s.address
	}
	return ""
}

// IsAnswering reports whether the last answer under ctx is so recent that the next one isn't overdue yet.
func IsAnswering(ctx context.Context) bool {
	s, t := serverOf(ctx), timerOf(ctx)
	if s == nil {
		return false
	}
	silence := time.Since(t.began) - t.answering()
	return silence < max(2*slowAnswer, s.timeout())
}

func serverOf(ctx context.Context) *server {
	t := timerOf(ctx)
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.server
}

// Explain returns err, unless it reports no answer from a server that is still answering slowly. Then the message says how
// slowly. ctx must come from WithTimeout or WithBudget, or be that of an attempt.
func Explain(ctx context.Context, err error) error {
	s := serverOf(ctx)
	if s == nil || !errors.Is(err, backend.ErrNoAnswer) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hasGoneSilent := time.Since(s.lastAt) >= min(2*s.last, maxLearned)
	if s.last < slowAnswer || hasGoneSilent {
		return err
	}
	msg := fmt.Sprintf("%s is too slow: its last answer took %v, and the next one didn't arrive in time", s.address, s.last.Round(100*time.Millisecond))
	return &backend.ServiceError{Msg: msg, Kind: backend.ErrNoAnswer, Err: err, Final: !backend.Retryable(err), Unchanged: backend.Unchanged(err)}
}
