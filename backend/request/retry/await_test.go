package retry

import (
	"fmt"
	"strings"
	"testing"
)

// The caller can only stop its command if the panic is its own.
func TestPanicOfARequestReachesTheCaller(t *testing.T) {
	defer func() {
		if r := recover(); !strings.Contains(fmt.Sprint(r), "broken client") {
			t.Errorf("recovered %v", r)
		}
	}()
	_, _ = Await(t.Context(), AbandonAfter, func() (int, error) { panic("broken client") })
}
