//go:build testall

package redis

import (
	"errors"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// newWaiter returns a waiter for the job that only asks when the test says so.
func (j periodicJob) newWaiter() *acquisition {
	waiter := mustPrepare(j.T, j.b, backendtest.Request("job", backendtest.Exclusive))
	waiter.stay = time.Minute
	j.subscribe(waiter)
	return waiter
}

func (j periodicJob) subscribe(waiter *acquisition) {
	subscription := j.server.Client().Subscribe(j.Context(), waiter.keys.channel(waiter.req.Token))
	j.Cleanup(func() { subscription.Close() })
	if _, err := subscription.Receive(j.Context()); err != nil {
		j.Fatal(err)
	}
}

func (j periodicJob) mustWait(waiter *acquisition) {
	j.Helper()
	if _, err := waiter.Try(j.Context()); !errors.As(err, new(*backend.BusyError)) {
		j.Fatalf("the waiter doesn't wait: %v", err)
	}
}

// mustCover checks that the waiter stays out, and keeps all others out too.
func (j periodicJob) mustCover(waiter *acquisition) {
	j.Helper()
	j.mustWait(waiter)
	holders := backendtest.InspectOne(j.T, j.b, "job").Holders
	if len(holders) != 1 || holders[0].Token != rediscommon.Placeholder {
		j.Fatalf("the holders are %+v, want the placeholder", holders)
	}
}

// promotedReplica returns the job on a replica that misses all later writes.
func (j periodicJob) promotedReplica() periodicJob {
	redistest.Do(j.T, j.server.Client(), "config", "set", "repl-diskless-sync-delay", 0)
	replica := redistest.Start(j.T)
	client := replica.Client()
	redistest.Do(j.T, client, "replicaof", "127.0.0.1", j.server.Port)
	backendtest.Eventually(j.T, "the replica has the data", func() bool { return client.DBSize(j.Context()).Val() > 0 })
	redistest.Do(j.T, client, "replicaof", "no", "one")
	return periodicJob{T: j.T, server: replica, b: at(j.T, replica.Addr())}
}

// An eviction also takes the waiter's witness, which must not count as a loss of the pause.
func TestWaiterDoesNotProlongAnEvictedPause(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"released", "expired"} {
		t.Run(end, func(t *testing.T) {
			j := newPeriodicJob(t)
			h := j.take(pauseOf(time.Hour))
			waiter := j.newWaiter()
			j.setClock(50 * time.Minute)
			for range 2 {
				j.mustWait(waiter)
				redistest.EvictAll(t, j.server)
			}
			if end == "released" {
				backendtest.MustRelease(t, h)
			} else {
				j.setClock(61 * time.Minute)
			}
			if _, err := waiter.Try(t.Context()); err != nil {
				t.Fatalf("%v; holders: %+v", err, backendtest.InspectOne(t, j.b, "job").Holders)
			}
		})
	}
}

// Once somebody else has had the lock after a pause, the missing witness may be the only sign of a holder whose key was evicted.
// That holder's record is no substitute, since the next script that changes the lock removes it.
func TestWaiterCoversAHolderThatWasEvictedAfterAPause(t *testing.T) {
	t.Parallel()
	for holder, mode := range map[string]backend.Mode{"run": backendtest.Exclusive, "reader": backendtest.Shared, "slot": backendtest.Slots(2)} {
		for what, happen := range map[string]func(j periodicJob, other *acquisition){
			"nothing else happens":    func(periodicJob, *acquisition) {},
			"another waiter gives up": func(j periodicJob, other *acquisition) { other.Withdraw(j.Context()) },
			"a forced release finds nobody": func(j periodicJob, other *acquisition) {
				if _, err := j.b.Revoke(j.Context(), "job", other.req.Token, false); !errors.Is(err, backend.ErrLost) {
					j.Fatalf("the forced release returns %v", err)
				}
			},
		} {
			t.Run(holder+", "+what, func(t *testing.T) {
				j := newPeriodicJob(t)
				pause := j.take(pauseOf(time.Hour))
				waiter, other := j.newWaiter(), j.newWaiter()
				j.mustWait(waiter)
				j.mustWait(other)
				redistest.EvictAll(t, j.server)
				backendtest.MustRelease(t, pause)

				j.take(backendtest.Request("job", mode))
				redistest.Do(t, j.server.Client(), "del", waiter.keys[keyLock]) // the server evicts only this key
				happen(j, other)
				j.mustCover(waiter)
			})
		}
	}
}

// The replica has the same keys as a primary on which the lock is really free. So the waiter has to stay out there too, although
// that blocks the job needlessly.
func TestWaiterCoversAHolderThatAReplicaMissedAfterAPause(t *testing.T) {
	j := newPeriodicJob(t)
	pause := j.take(pauseOf(time.Hour))
	waiter := j.newWaiter()
	j.mustWait(waiter)
	redistest.EvictAll(t, j.server)
	backendtest.MustRelease(t, pause)
	backendtest.MustRelease(t, j.take(backendtest.Request("job", backendtest.Exclusive)))

	promoted := j.promotedReplica()
	j.take(backendtest.Request("job", backendtest.Exclusive))
	waiter.b = promoted.b
	promoted.subscribe(waiter)
	promoted.mustCover(waiter)
}

// An offer of the lock doesn't prove that the pause has ended, because a replica may never have heard of the pause.
func TestWaiterDistrustsAnOfferFromAReplicaThatMissedThePause(t *testing.T) {
	j := newPeriodicJob(t)
	running := j.take(backendtest.Request("job", backendtest.Exclusive))
	waiter := j.newWaiter()
	j.mustWait(waiter)

	promoted := j.promotedReplica()
	redistest.Do(t, j.server.Client(), "del", waiter.keys[keyQueue]) // lets the pause overtake the waiter
	backendtest.MustRelease(t, running)
	j.take(pauseOf(time.Hour))
	j.mustWait(waiter)

	waiter.b = promoted.b
	promoted.subscribe(waiter)
	if _, err := promoted.b.Revoke(t.Context(), "job", running.Grant().Token, true); err != nil {
		t.Fatal(err)
	}
	promoted.mustCover(waiter)
}
