//go:build testall

package redis

import (
	"errors"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

func TestSearchNeedsSeveralScans(t *testing.T) {
	t.Parallel()
	const locks = scanCount + 1 // each has two keys
	b := use(t, Options{Namespace: "dlock", Addrs: []string{redistest.Start(t).Addr()}, noIndex: true})
	for i := range locks {
		if _, err := b.Acquire(t.Context(), backendtest.Request("j"+strconv.Itoa(i), backendtest.Exclusive)); err != nil {
			t.Fatal(err)
		}
	}
	if list, err := b.Inspect(t.Context()); err != nil || len(list) != locks {
		t.Errorf("%d of %d locks: %v", len(list), locks, err)
	}
}

func TestOneWaiterMoreThanABatch(t *testing.T) {
	t.Parallel()
	batch := int(integer(regexp.MustCompile(`local BATCH = (\d+)`).FindStringSubmatch(sourceOf(inspectScript))[1]))
	s := redistest.Start(t)
	b, client := at(t, s.Addr()), s.Client()
	request := func() backend.Request { return leaseOf("job", backendtest.Exclusive, time.Hour) }
	join := func() {
		if _, err := newWaiter(t, b, client, request()).Try(t.Context()); !errors.As(err, new(*backend.BusyError)) {
			t.Fatal(err)
		}
	}
	backendtest.MustAcquire(t, b, request())
	for range batch {
		join()
	}
	firstBatch := regexp.MustCompile(`(?m)^id=(\d+) .* sub=1 `).FindAllStringSubmatch(client.ClientList(t.Context()).Val(), -1)
	join()
	listed := len(backendtest.InspectOne(t, b, "job").Waiters)
	if ahead := backendtest.MustBeBusy(t, b, request()).Ahead; listed != batch+1 || ahead != batch+1 {
		t.Errorf("%d waiters are listed and %d are ahead, want %d", listed, ahead, batch+1)
	}

	for _, connection := range firstBatch {
		redistest.Do(t, client, "client", "kill", "id", connection[1])
	}
	redistest.Do(t, client, "del", "dlock:{job}")
	if n := len(backendtest.InspectOne(t, b, "job").Waiters); n != 1 {
		t.Errorf("%d waiters are listed behind a batch of dead ones, want 1", n)
	}
	fails(t, b.Forget(t.Context(), "job"), backend.ErrInvalid, "waited for")
}
