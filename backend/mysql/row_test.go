package mysql

import (
	"sync"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
)

// TestNoUpdateIsLost checks that a client cannot overwrite a change that it has not read.
func TestNoUpdateIsLost(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	b := use(t, server.URL("d"))
	name := "j"
	id := b.lockID(name)
	first := backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Shared))
	one, err := b.connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer one.close()
	early, err := one.load(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	second := backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Shared))
	if written, err := one.write(t.Context(), id, early); err != nil || written {
		t.Fatalf("an early state was written over a later one: %v, %v", written, err)
	}
	if n := len(backendtest.InspectOne(t, b, name).Holders); n != 2 {
		t.Errorf("%d holders", n)
	}
	// The same with many clients.
	var all sync.WaitGroup
	for range 8 {
		c := use(t, server.URL("d"))
		all.Go(func() {
			for range 5 {
				h := backendtest.MustAcquire(t, c, backendtest.Request(name, backendtest.Shared))
				_, err := h.Renew(t.Context())
				if errorNumber(err) == interrupted { // by a late signal to wake up; a run renews again
					_, err = h.Renew(t.Context())
				}
				if err != nil {
					t.Errorf("%v", err)
				}
				backendtest.MustRelease(t, h)
			}
		})
	}
	all.Wait()
	if n := len(backendtest.InspectOne(t, b, name).Holders); n != 2 {
		t.Errorf("%d holders after the crowd", n)
	}
	backendtest.MustRelease(t, first)
	backendtest.MustRelease(t, second)
}
