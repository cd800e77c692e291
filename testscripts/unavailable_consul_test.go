//go:build linux && testall

package testscripts

import (
	"testing"

	"github.com/dlock/dlock/testkit/daemon"
)

func consulURL(addr string) string { return "consul://" + addr + "/x" }

// TestConsulThatDoesNotAnswerEndsTheWait: whether it waits or not, it says so in time.
func TestConsulThatDoesNotAnswerEndsTheWait(t *testing.T) {
	t.Parallel()
	silent, _ := silentListener(t)
	addrs := map[string]string{"silent": silent, "closed": daemon.ClosedAddr(t), "unresolvable": daemon.UnknownHost("consul") + ":8500"}
	together(t, addrs, func(t *testing.T, addr string) { wantUnavailable(t, consulURL(addr)) })
}
