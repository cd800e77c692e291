package s3

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
)

const (
	// throttlePause is the time until a request is repeated after the status 429. Some stores accept only one write to an
	// object per second.
	throttlePause = time.Second
	mostRepeats   = 5
)

// whileThrottled repeats a single request after a 429, as long as ctx leaves time. A new try of the caller would also
// repeat the requests before it, and be throttled at the same point.
func (b *Backend) whileThrottled(ctx context.Context, send func() (answer, error)) (answer, error) {
	for repeats := 0; ; repeats++ {
		a, err := send()
		if r, ok := errors.AsType[*refusal](err); !ok || r.status != http.StatusTooManyRequests {
			return a, err
		}
		pause := throttlePause + rand.N(throttlePause/5)
		if end, ok := retry.Deadline(ctx); repeats == mostRepeats || ok && time.Until(end) < pause || retry.Sleep(ctx, pause) != nil {
			return a, err
		}
	}
}
