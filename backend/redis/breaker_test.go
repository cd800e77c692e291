package redis

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/virtualtime"
)

func TestProbeIsOnlyFakedRightAfterAFailure(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		dial := withoutBreaker(func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED })
		isFaked := func(ctx context.Context) bool {
			_, err := dial(ctx, "tcp", "db")
			return err == nil
		}
		for range 2 {
			for range poolSize {
				if isFaked(t.Context()) {
					t.Fatal("a request got the fake connection")
				}
			}
			if !isFaked(context.Background()) {
				t.Error("the probe dialed the server")
			}
			time.Sleep(time.Minute)
			if isFaked(context.Background()) {
				t.Error("a dial long after the last failure got the fake connection")
			}
		}
	})
}
