//go:build testall

package redlock

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/backendtest"
)

func TestOldHolderStaysListed(t *testing.T) {
	t.Parallel()
	const day, index = 24 * time.Hour, "dlock:{}:index"
	s := start(t, 3)
	b := open(t, s.addrs(), "", "dlock")
	defer b.Close()
	h := backendtest.MustAcquire(t, b, backendtest.Request("old", backendtest.Exclusive))
	listedAfter := func(age time.Duration) {
		t.Helper()
		s.do(t, 0, "zincrby", index, -age.Milliseconds(), "old")
		s.do(t, 0, "zremrangebyscore", index, "-inf", time.Now().UnixMilli()) // as any other job does
		if list, err := b.Inspect(t.Context()); err != nil || len(list) != 1 || len(list[0].Holders) != 1 {
			t.Fatalf("%v later, inspect lists %+v, %v", age, list, err)
		}
	}
	for range 3 {
		listedAfter(20 * day)
		mustRenew(t, h)
	}
	if err := h.(backend.Detacher).Detach(t.Context(), 60*day, nil); err != nil {
		t.Fatal(err)
	}
	listedAfter(50 * day)
}
