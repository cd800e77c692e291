package locks

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/contend"
	"github.com/dlock/dlock/internal/backoff"
	"github.com/dlock/dlock/internal/held"
	"github.com/dlock/dlock/internal/locks/acquire"
	"github.com/dlock/dlock/internal/patience"
)

// Time limits for single requests and tries. Package patience says how long an outage they outlast.
const (
	// RequestLimit is the longest time for a request to a service that is slow, with all tries.
	RequestLimit = time.Minute
	// longestTry limits a repeated try, since the service may return at any time.
	longestTry = 20 * time.Second
	// overtime is how long a request may ignore the end of its context before it is abandoned.
	overtime = time.Second

	firstPause = 50 * time.Millisecond // between two tries; it doubles
	lastPause  = time.Second
)

// tries says how a request is repeated.
type tries struct {
	during time.Duration // how long to go on while the service refuses or fails
	first  time.Duration // the limit of the first try. It doubles whenever a try has used it up
	long   bool          // the request may be slow without any fault, so RequestLimit is left for its second try
}

// outlasting returns the tries of a request for one lock that outlasts this outage.
func (s *Service) outlasting(outage time.Duration) tries {
	limits := s.Limits()
	return tries{during: outage, first: acquire.AnswerLimit + limits.Login + limits.Connect}
}

// forToken returns the tries of a request with a token. Giving up would block or lose a lock.
func (s *Service) forToken() tries { return s.outlasting(patience.Finishing(s.Limits().Outage)) }

// forReading returns the tries of inspect and forget, for these locks or for all. A long list is slow without any fault.
func (s *Service) forReading(names ...string) tries {
	p := s.outlasting(patience.Reading)
	if len(names) != 1 {
		p.first += acquire.AnswerLimit
		p.long = true
	}
	return p
}

// retry calls try until it succeeds, another call cannot help, or the patience is used up. A service that does not answer
// may only be slow, and gets RequestLimit.
func (s *Service) retry(ctx context.Context, p tries, try func(context.Context) error) error {
	const worthALine = 2 * time.Second
	total, longest := max(RequestLimit, p.first), max(longestTry, p.first)
	if p.long {
		total, longest = p.first+RequestLimit, RequestLimit
	}
	ctx, cancel := context.WithTimeout(ctx, max(total, patience.Limit(p.during)))
	defer cancel()
	began, told := time.Now(), s.OnRetry == nil
	var failures backend.Failures
	pauses := backoff.New(firstPause, lastPause)
	for limit := p.first; ; {
		limit = contend.BeforeLastTry(ctx, min(limit, longest))
		brief, cancel := context.WithTimeout(ctx, limit)
		err := await(brief, overtime, try)
		end, _ := brief.Deadline()
		slow := !time.Now().Before(end) // a socket's deadline can fire before the context's
		cancel()
		if !backend.Retryable(err) && !(slow && errors.Is(err, context.DeadlineExceeded)) {
			return err
		}
		err = failures.Add(err)
		switch {
		case slow && p.long:
			limit = longest
		case slow:
			limit *= 2
		case time.Since(began) >= p.during:
			return err
		}
		if contend.Sleep(ctx, pauses.Next()) != nil {
			return err
		}
		if !told && time.Since(began) >= worthALine {
			told = true
			s.OnRetry(err)
		}
	}
}

// fetch is retry for a request with a result. A try that was abandoned cannot change that result.
func fetch[T any](ctx context.Context, s *Service, p tries, try func(context.Context) (T, error)) (T, error) {
	var last atomic.Pointer[T]
	err := s.retry(ctx, p, func(ctx context.Context) error {
		value, err := try(ctx)
		if err == nil {
			last.Store(&value)
		}
		return err
	})
	if err != nil {
		var none T
		return none, err
	}
	return *last.Load(), nil
}

// await calls request, and abandons it overtime after the end of ctx.
func await(ctx context.Context, overtime time.Duration, request func(context.Context) error) error {
	_, err := held.Await(ctx, overtime, func() (struct{}, error) { return struct{}{}, request(ctx) })
	return err
}
