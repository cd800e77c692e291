//go:build testall

package zookeeper

import (
	"context"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// Each request has its own goroutine, so a canceled join can reach the server after the withdrawal has read the queue.
func TestWithdrawalAwaitsACanceledJoin(t *testing.T) {
	t.Parallel()
	opened, err := Open(zktest.Start(t).URL()+"/x", backend.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	b := opened.(*Backend)
	defer b.Close()
	req := backendtest.Request("j", backendtest.Exclusive)
	w, err := b.newWaiter(req)
	if err != nil {
		t.Fatal(err)
	}
	if w.timeout, err = w.s.granted(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.use.unanswered = true
	answered := w.s.notePending()

	headStart, giveUp := context.WithTimeout(t.Context(), time.Second) // only used up if the withdrawal waits
	withdrawn := make(chan struct{})
	go func() {
		defer close(withdrawn)
		defer giveUp()
		(&acquisition{b: b, req: req, waiter: w}).Withdraw(t.Context())
	}()
	<-headStart.Done()
	if _, err := w.join(t.Context(), state{missing: true}); err != nil {
		t.Errorf("the withdrawal has not waited for the join: %v", err)
	}
	answered()
	backendtest.Receive(t, withdrawn, "the end of the withdrawal")
	if st := backendtest.InspectOne(t, b, req.Name); len(st.Holders) > 0 || st.Last != nil {
		t.Errorf("holders %+v, last run %+v", st.Holders, st.Last)
	}
}
