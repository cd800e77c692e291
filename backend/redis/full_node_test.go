//go:build testall

package redis

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/redistest"
)

func TestFullClusterNodeNamesTheRemedy(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(daemon.FreePort(t)))
	if err := s.Client().ConfigSet(t.Context(), "maxclients", "1").Err(); err != nil {
		t.Fatal(err)
	}
	b := at(t, s.Addr())
	backendtest.Eventually(t, "the error names maxclients", func() bool { // a reset may overtake the refusal
		_, err := b.Inspect(t.Context(), "j")
		return strings.Contains(fmt.Sprint(err), "raise maxclients")
	})
}
