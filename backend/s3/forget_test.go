//go:build testall

package s3

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/s3test"
)

// putUsedLock stores a free lock whose last run is so old that Forget may delete its object.
func putUsedLock(t *testing.T, b *Backend, name string) {
	t.Helper()
	body := []byte(strings.Replace(usedLock, `"j"`, strconv.Quote(name), 1))
	if _, err := b.send(t.Context(), request{method: http.MethodPut, key: b.key(name), body: body}); err != nil {
		t.Fatal(err)
	}
}

func TestForgetDeletesNothingOnVersitygw(t *testing.T) {
	t.Parallel()
	b := open(t, s3test.Start(t).URL("x"))
	putUsedLock(t, b, "j")
	if err := b.Forget(t.Context(), "j"); err != nil {
		t.Fatal(err)
	}
	if a, err := b.get(t.Context(), b.key("j")); err != nil || a.etag == "" {
		t.Errorf("the object was deleted: %v", err)
	}
	if list, err := b.Inspect(t.Context()); err != nil || len(list) > 0 {
		t.Errorf("inspect after forget: %+v, %v", list, err)
	}
}

// A store that deletes in two steps loses this race only once in some hundred rounds.
func TestForgetLeavesALockThatIsJustBeingTaken(t *testing.T) {
	t.Parallel()
	address := s3test.Start(t).URL("x")
	cleaner, first, second := open(t, address), open(t, address), open(t, address)
	for round := range 500 {
		name := fmt.Sprint("j", round)
		putUsedLock(t, cleaner, name)
		var forgetting sync.WaitGroup
		forgetting.Go(func() {
			if err := cleaner.Forget(t.Context(), name); err != nil && !errors.Is(err, backend.ErrInvalid) {
				t.Error(err)
			}
		})
		backendtest.MustAcquire(t, first, lock(name))
		forgetting.Wait()
		backendtest.MustBeBusy(t, second, lock(name))
	}
}
