//go:build testall

package testscripts

import (
	"testing"

	"github.com/dlock/dlock/testkit/tairtest"
)

func TestTairSequenceOfBuilds(t *testing.T) {
	t.Parallel()
	testBuilds(t, "tair://"+tairtest.Start(t).Addr())
}
