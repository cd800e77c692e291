package relay_test

import (
	"testing"

	"github.com/dlock/dlock/testkit/relay"
)

func TestInterceptedRequestArrivesLate(t *testing.T) {
	addr, got := echo(t)
	r := relay.New(t, addr)
	caught := make(chan relay.Request, 1)
	r.Intercept(func(request relay.Request) {
		if string(request.Data) == "late\n" {
			request.Silence()
			caught <- request
		}
	})
	struck, other := dial(t, r.Addr()), dial(t, r.Addr())
	say(t, struck, "late")
	request := <-caught
	say(t, struck, "lost")
	say(t, other, "early")
	hear(t, other, "early")
	request.Deliver()
	if first, second := <-got, <-got; first != "early" || second != "late" {
		t.Errorf("the server got %q and then %q", first, second)
	}
	hearNothing(t, struck)
	request.Reset()
	hearEnd(t, struck)
}
