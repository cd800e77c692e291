//go:build testall

package consul_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

func TestManyCrashedSlots(t *testing.T) {
	t.Parallel()
	const slots = 70
	server := consultest.Start(t)
	client := server.Client()
	b := newGateway(t, server, func(_ http.ResponseWriter, _ *http.Request, ops api.TxnOps) bool {
		if len(ops) > 64 {
			t.Errorf("older servers refuse %d operations", len(ops))
		}
		return false
	})
	crashedLock := func(holders int) (name string) {
		sessions := map[string]bool{}
		for i := range holders {
			sessions[fmt.Sprint("session-", i)] = true // sorted after any real session
		}
		value, _ := json.Marshal(map[string]any{"Limit": slots, "Holders": sessions})
		name = uuid.NewString()
		apply(t, client, &api.KVTxnOp{Verb: api.KVSet, Key: "x/" + name + "/.lock", Flags: api.SemaphoreFlagValue, Value: value})
		return name
	}

	for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2), backendtest.Slots(slots)} {
		for _, holders := range []int{26, slots} { // one full batch, and several
			backendtest.MustAcquire(t, b, backendtest.NoWait(backendtest.Request(crashedLock(holders), mode)))
		}
	}

	// The lock-delay of a holder in the first batch still counts.
	name := crashedLock(slots - 1)
	h := backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Slots(slots)))
	if _, err := client.Session().Destroy(list(t, client, "x.dlock/"+name+"/"+h.Grant().Token)[0].Session, nil); err != nil {
		t.Fatal(err)
	}
	backendtest.MustBeBusy(t, b, backendtest.Request(name, backendtest.Exclusive))
}
