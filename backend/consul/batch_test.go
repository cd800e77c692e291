//go:build testall

package consul_test

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend/consul"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

func TestOneMoreThanABatch(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	c := server.Client()
	storeRun := func(t *testing.T, name, id string) {
		apply(t, c, &api.KVTxnOp{Verb: api.KVSet, Key: t.Name() + ".dlock/" + name + "/run/" + id, Value: backendtest.StoredRun(name)})
	}
	dial := func(t *testing.T) *consul.Backend {
		b := open(t, server.URL()+"/"+t.Name(), "")
		t.Cleanup(func() { b.Close() })
		return b
	}

	t.Run("free locks", func(t *testing.T) {
		names := backendtest.BatchNames(consul.MaxOps + 1)
		for _, name := range names {
			storeRun(t, name, "1")
		}
		backendtest.CheckBatches(t, dial(t), names)
	})

	t.Run("held locks", func(t *testing.T) {
		b, names := dial(t), backendtest.BatchNames(consul.MaxOps/2+1) // each needs two operations
		for _, name := range names {
			storeRun(t, name, "1")
			defer backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Exclusive)))
		}
		backendtest.CheckBatches(t, b, names)
	})

	t.Run("runs to forget", func(t *testing.T) {
		for _, id := range backendtest.BatchNames(consul.MaxRemoved + 1) {
			storeRun(t, "j", id)
		}
		b := dial(t)
		if err := b.Forget(t.Context(), "j"); err != nil {
			t.Fatal(err)
		}
		if last := backendtest.InspectOne(t, b, "j").Last; last != nil {
			t.Errorf("a run is left: %+v", last)
		}
	})
}
