//go:build testall

package torture_test

import (
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testscripts/torture"
)

// The delay widens the gap between a waiter's first look at the lock and its place in the queue.
func TestWipeUnderWaitersOnASlowServer(t *testing.T) {
	server := consultest.Start(t)
	slow := relay.New(t, server.Addr())
	slow.Delay(100 * time.Millisecond)
	url := strings.Replace(server.URL(), server.Addr(), slow.Addr(), 1) + "/x"
	wipe := torture.WipeFault(func() {
		if _, err := server.Client().KV().DeleteTree("x", nil); err != nil {
			t.Errorf("wiping: %v", err)
		}
	})
	wipe.Every = time.Second
	judge(t, torture.Run(t, torture.Config{
		Service: torture.Service{Name: "consul", URL: url, Open: openService, Leases: true},
		Faults:  []torture.Fault{wipe}, Seed: 1, Patience: 90 * time.Second,
	}), false)
}
