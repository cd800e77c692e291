//go:build testall

package redis

import (
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// TestLostGrantIsNoLossOfData lets a waiter miss the answer that grants the lock, and ask again after that lease.
func TestLostGrantIsNoLossOfData(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	b := New(Options{Namespace: "dlock", Addrs: []string{server.Addr()}})
	defer b.Close()
	first := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive))
	waiter, err := b.newAcquisition(backendtest.Request("j", backendtest.Exclusive))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := waiter.Try(t.Context()); !errors.As(err, new(*backend.BusyError)) {
		t.Fatal(err)
	}
	backendtest.MustRelease(t, first)
	waiter.stay = time.Minute
	if _, err := waiter.Try(t.Context()); err != nil {
		t.Fatal(err)
	}
	redistest.Do(t, server.Client(), "pexpire", waiter.keys[keyLock], 0)
	h, err := waiter.Try(t.Context())
	if err != nil {
		t.Fatalf("%v; holders: %+v", err, backendtest.InspectOne(t, b, "j").Holders)
	}
	backendtest.MustRelease(t, h)
	if server.Client().Exists(t.Context(), waiter.keys[keyWithdrawn]).Val() != 0 {
		t.Error("the witness is left")
	}
}
