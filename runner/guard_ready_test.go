package runner

import (
	"errors"
	"math"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
)

// The guard here is a socket that accepts orders, but never reports that it is ready.
func TestStartWaitsForTheGuard(t *testing.T) {
	ours, theirs, err := socketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(ours)
	defer unix.Close(theirs)
	c := &Command{
		guard:    &Guard{pid: math.MaxInt32, socket: ours},
		deadline: limits{kill: boottime.Now().Add(50 * time.Millisecond)},
	}
	if err := c.commandGuard(orders{}); !errors.Is(err, ErrLate) {
		t.Errorf("the command may start before its guard is ready: %v", err)
	}
}
