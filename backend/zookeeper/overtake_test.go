//go:build testall

package zookeeper

import (
	"cmp"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// TestEntryThatOthersOvertake lets others take both slots while a waiter joins that has seen a free lock. One more
// waiter sees the mark of that entry too early. It must still get the next free slot.
func TestEntryThatOthersOvertake(t *testing.T) {
	t.Parallel()
	opts, err := ParseURL(zktest.Start(t).URL() + "/x")
	if err != nil {
		t.Fatal(err)
	}
	b, ctx := New(opts), t.Context()
	t.Cleanup(func() { b.Close() })
	two := func() backend.Request { return backendtest.Request("j", backendtest.Slots(2)) }
	join := func(meanwhile func()) (*waiter, start) {
		w, err := b.newWaiter(two())
		if err == nil {
			w.timeout, err = w.s.granted(ctx)
		}
		free, _, listErr := w.find(ctx)
		meanwhile()
		started, joinErr := w.join(ctx, free)
		if err := cmp.Or(err, listErr, joinErr); err != nil {
			t.Fatal(err)
		}
		return w, started
	}
	var holds []backend.Hold
	w, started := join(func() {
		holds = append(holds, backendtest.MustAcquire(t, b, two()), backendtest.MustAcquire(t, b, two()))
	})
	behind := backendtest.Wait(t, b, two())
	backendtest.MustRelease(t, holds[0])
	now, own, err := w.find(ctx)
	if err != nil {
		t.Fatal(err)
	}
	h, err := w.decide(ctx, now, own, started)
	if err != nil {
		t.Fatal(err)
	}
	backendtest.MustRelease(t, holds[1])
	backendtest.MustRelease(t, behind.Hold(t))
	backendtest.MustRelease(t, h)

	if _, started := join(func() {}); started == (start{}) {
		t.Error("a free lock needs one more request")
	}
}
