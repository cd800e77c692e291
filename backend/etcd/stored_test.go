//go:build testall

package etcd_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
)

func TestDataOfOtherReleases(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	b := open(t, server.URL()+"/x")
	server.Post("kv/put", object{"key": []byte("x.dlock/j/1"), "value": fmt.Appendf(nil, `{"start":%d}`, time.Now().AddDate(0, 0, 7).UnixMicro())})
	h := backendtest.MustAcquire(t, b, request("j"))
	if last := backendtest.InspectOne(t, b, "j").Last; last.Ago == 0 || last.Tracked {
		t.Errorf("an old run in the future has become %+v", last)
	}

	edit(t, server, "x/j", `"owner":{`, `"later":1,"owner":{"later":2,`)
	_, err := b.Revoke(t.Context(), "j", h.Grant().Token, false)
	if value := string(queue(t, server, "j")[0].Value); err != nil || strings.Count(value, `"later"`) != 2 {
		t.Errorf("the revoked entry is %s, %v", value, err)
	}
	if err := h.(backend.Detacher).Detach(t.Context(), time.Hour, &backend.Result{}); err != nil { // which releases a revoked lock
		t.Fatal(err)
	}

	edit(t, server, "x.dlock/j", `"version":1`, `"version":99`)
	_, err = b.Acquire(t.Context(), backendtest.NoWait(request("j")))
	if left := append(queue(t, server, "j"), keysBelow(t, server, "x.dlock")...); !errors.Is(err, backend.ErrNewerFormat) || len(left) != 1 {
		t.Errorf("with a newer last run: %v, and the keys %s", err, left)
	}
}

func TestCompactionNeedsEvidence(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t, "--auto-compaction-retention=0")
	b := open(t, server.URL()+"/x")
	for i := range 10 {
		if i < 2 { // a new server, and one that was compacted by hand
			backendtest.Finds(t, b, time.Minute, backend.Warn, "compaction", "cannot tell")
		}
		server.Post("kv/put", object{"key": []byte("y")})
		server.Post("kv/compaction", object{"revision": i + 2, "physical": true})
	}
	backendtest.Finds(t, b, time.Minute, backend.OK, "compaction", "10 times")

	automatic := etcdtest.Start(t, "--auto-compaction-retention", "1h")
	backendtest.Finds(t, open(t, automatic.URL()+"/x"), time.Minute, backend.OK, "compaction", "runs with --auto-compaction")
}

func TestDatabaseGrows(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t, "--quota-backend-bytes", "1048576")
	b := open(t, server.URL()+"/x")
	backendtest.Finds(t, b, time.Minute, backend.OK, "space", "of 1.0 MiB")

	h := backendtest.MustAcquire(t, b, request("j"))
	fill := server.Ctl("put", "y")
	fill.Stdin = strings.NewReader(strings.Repeat("x", 1<<20))
	if out, _ := fill.CombinedOutput(); !bytes.Contains(out, []byte("space exceeded")) {
		t.Fatalf("etcdctl put: %s", out)
	}
	backendtest.Finds(t, b, time.Minute, backend.Fail, "space", "is full")
	if err := h.Release(t.Context(), &backend.Result{}); err == nil || !strings.Contains(err.Error(), "etcdctl alarm disarm") || len(queue(t, server, "j")) > 0 {
		t.Errorf("release: %v; want the cause, and a free lock", err)
	}
}

func TestServerWithoutItsData(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	b := open(t, server.URL()+"/x")
	for range 20 {
		backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive)))
	}
	first, next := backendtest.Request("j", backendtest.Exclusive), backendtest.Request("j", backendtest.Exclusive)
	first.TTL, next.TTL = 8*time.Second, time.Second
	h, w := backendtest.MustAcquire(t, b, first), backendtest.Wait(t, b, next)
	backendtest.Eventually(t, "a waiter", func() bool {
		s := backendtest.InspectOne(t, b, "j")
		return len(s.Waiters) == 1 && s.Waiters[0].Waiting > next.TTL
	})
	server.Wipe()
	fence := w.Hold(t).Grant().Fence
	if early := h.Grant().Lease.Deadline().Sub(boottime.Now()); early > 0 || fence <= h.Grant().Fence {
		t.Errorf("the waiter came %v too early, with the fencing token %d after %d", early, fence, h.Grant().Fence)
	}
}
