package backendtest

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
)

// releaseWakesWaiter needs one hand-over of each kind that is complete before the waiter would have looked by itself.
// A slower one proves nothing either way, because the machine may be busy.
func releaseWakesWaiter(t *testing.T, e *env) {
	const fallAsleep = 200 * time.Millisecond // a new waiter looks once more when its watch has begun
	holder, waiter := e.client(t), e.client(t)
	for _, owned := range e.owned() {
		for _, mode := range []backend.Mode{Exclusive, Shared, Slots(2)} {
			if !e.supports(mode) {
				continue
			}
			Eventually(t, fmt.Sprintf("the release of a holder (%s, %v) wakes the waiter", owned.name, mode), func() bool {
				h := MustAcquire(t, holder, owned.apply(Request("j", mode)))
				began := time.Now()
				w := Wait(t, waiter, Request("j", Exclusive))
				time.Sleep(fallAsleep)
				MustRelease(t, h)
				h = w.Hold(t)
				defer MustRelease(t, h)
				return time.Since(began) < cmp.Or(e.Fallback, Patience)
			})
		}
	}
}
