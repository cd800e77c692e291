//go:build testall

package etcd_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/relay"
)

// Each server takes longer than its share of the first attempt, which is the only one without a wait.
func TestAllServersAreSlow(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	var hosts []string
	for range 5 {
		r := relay.New(t, server.Addr())
		r.Delay(400 * time.Millisecond)
		hosts = append(hosts, r.Addr())
	}
	req := request("j")
	req.NoWait, req.Outage = true, 0
	h, err := open(t, "etcd://"+strings.Join(hosts, ",")).Acquire(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	backendtest.MustRelease(t, h)
}

func TestRequestsOfAStep(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	b := open(t, "etcd://"+proxy(t, etcdtest.Start(t), func(path, _ string) string {
		if path != "lease/revoke" { // it runs in the background
			requests.Add(1)
		}
		return ""
	}))
	costs := func(what string, want int32, err error) {
		t.Helper()
		if got := requests.Swap(0); err != nil || got != want {
			t.Fatalf("%s: %d requests, want %d: %v", what, got, want, err)
		}
	}
	req := request("j")
	req.Detached, req.Owner.Kind, req.TTL = true, backend.Detached, time.Hour
	_, err := b.Acquire(t.Context(), req)
	costs("acquire", 4, err)
	h, err := b.Attach(t.Context(), req.Name, req.Token, 0)
	costs("attach", 1, err)
	for range 2 {
		_, err = h.Renew(t.Context())
		costs("renew", 2, err)
	}
	for _, text := range []string{"first", "second"} {
		old, err := b.LoadPeriod(t.Context(), req.Name)
		costs("load", 1, err)
		swapped, err := b.SwapPeriod(t.Context(), req.Name, old, []byte(text), time.Hour)
		if costs("swap", 1, err); !swapped {
			t.Errorf("the %s swap was refused", text)
		}
	}
}
