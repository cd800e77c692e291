//go:build testall

package zookeeper_test

import (
	"errors"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// The server closes the connection when it refuses credentials. Requests that run side by side must all report the
// refusal, whichever of them has sent the credentials.
func TestRefusedCredentialsAreNoOutage(t *testing.T) {
	t.Parallel()
	url := "zk://" + zktest.Start(t).Addr() + "/y?auth=nonsense:secret"
	for i := range 20 {
		b := open(t, url, "")
		t.Cleanup(func() { b.Close() })
		_, err := b.Acquire(t.Context(), backendtest.NoWait(backendtest.Request("j", backendtest.Exclusive)))
		if !errors.Is(err, backend.ErrDenied) {
			t.Errorf("try %d: %v, want denied", i, err)
		}
	}
}
