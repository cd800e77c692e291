//go:build testall

package consul_test

import (
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

func TestCrowdLeavesConnections(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t, "limits { http_max_conns_per_client = 150 }")
	b, other := open(t, server.URL(), ""), open(t, server.URL(), "")
	defer b.Close()
	defer other.Close()
	backendtest.RunCrowded(t, 80, b, other)
}
