package backendtest

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/relay"
)

// usesHTTP reports whether all requests of the service share the limiter of package httpclient.
func usesHTTP(l backend.Limits) bool {
	return slices.Contains([]string{"consul", "etcd", "k8s", "s3"}, l.Kind)
}

// A holder repeats a renewal that takes long. If each repetition joined the process's queue, many locks would never catch up.
func queuedRenewalIsNotRepeated(t *testing.T, e *env) {
	const otherLocks = 70 // more than any service renews at once
	var link *relay.Relay
	b := e.DialVia(func(addr string) string {
		link = relay.New(t, addr)
		return link.Addr()
	})
	defer b.Close()
	h := MustAcquire(t, b, Request("j", Exclusive))
	var others []backend.Hold
	for i := range otherLocks {
		others = append(others, MustAcquire(t, b, Request(fmt.Sprint("other", i), Exclusive)))
	}

	// We can't see when a request has joined the queue, so each round leaves more time for that.
	var pause time.Duration
	Eventually(t, "two renewals share one lease", func() bool {
		pause += 50 * time.Millisecond
		link.HoldReplies()
		var all sync.WaitGroup
		for _, other := range others {
			all.Go(func() { _, _ = other.Renew(t.Context()) })
		}
		time.Sleep(pause)
		var first, second backend.Lease
		var errFirst, errSecond error
		all.Go(func() { first, errFirst = h.Renew(t.Context()) })
		all.Go(func() { second, errSecond = h.Renew(t.Context()) })
		time.Sleep(pause)
		link.Pass()
		all.Wait()
		return errFirst == nil && errSecond == nil && first == second
	})
	for _, held := range append(others, h) {
		MustRelease(t, held)
	}
}
