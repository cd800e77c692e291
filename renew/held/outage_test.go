package held

import (
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// S3 asks for rare renewals, but a lease only survives the configured outage if it's renewed every 5 s.
func TestOutageShortensTheRenewalInterval(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		f := &fake{lease: backend.Lease{Sent: boottime.Now(), TTL: 150 * time.Second, Every: 50 * time.Second}}
		l, err := Keep(t.Context(), f, Options{Outage: 2 * time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Stop()
		time.Sleep(21 * time.Second)
		if got := l.Renewals(); got != 4 {
			t.Errorf("%d renewals, want 4", got)
		}
	})
}
