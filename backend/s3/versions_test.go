//go:build versions

package s3

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/s3test"
)

// TestRefusedServer needs SeaweedFS 4.09.
func TestRefusedServer(t *testing.T) {
	t.Setenv("DLOCK_TEST_S3", "seaweedfs")
	backendtest.Finds(t, open(t, s3test.Start(t).URL("x")), time.Minute, backend.Fail, "conditions", "two steps")
}
