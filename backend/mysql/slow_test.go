//go:build testall

package mysql

import (
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/relay"
)

// The first waiter takes the lock, but gives up its connection before the answer comes. The second one then gets the queue
// lock, and must not have to wait for the TTL of a holder that never ran.
func TestUnansweredTakeKeepsItsTurn(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	conn := server.Conn("d")
	for _, options := range modes {
		t.Run(options, func(t *testing.T) {
			r := relay.New(t, server.Addr())
			far, near := use(t, through(r.Addr(), options)), use(t, through(server.Addr(), options))
			h := backendtest.MustAcquire(t, near, leaseOf("j", backendtest.Exclusive, time.Hour))
			req := leaseOf("j", backendtest.Exclusive, time.Hour)
			first := backendtest.Wait(t, far, req)
			backendtest.Eventually(t, "the first waits", func() bool { return near.standing(t, "j") == 1 })
			second := backendtest.Wait(t, near, exclusive("j"))
			backendtest.Eventually(t, "the second waits", func() bool { return near.standing(t, "j") == 2 })

			holding := r.HoldReplyWhen(func() bool { return conn.One("SELECT token FROM dlock_lock") == req.Token })
			backendtest.MustRelease(t, h)
			backendtest.Receive(t, holding, "the row is taken")
			h = first.Hold(t)
			second.StillWaits(t)
			backendtest.MustRelease(t, h)
			backendtest.MustRelease(t, second.Hold(t))
		})
	}
}

// The server closes a connection without a request after idleLimit, which a distant client can't always meet.
func TestRoundTripLongerThanIdleLimit(t *testing.T) {
	t.Parallel()
	server := mysqltest.Start(t)
	r := relay.New(t, server.Addr())
	r.Delay(idleLimit * 6 / 10)
	if _, err := use(t, through(r.Addr(), "ssl-mode=DISABLED")).LoadPeriod(t.Context(), "j"); err != nil {
		t.Error(err)
	}
}
