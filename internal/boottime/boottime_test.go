package boottime

import (
	"testing"
	"time"
)

func TestArithmetic(t *testing.T) {
	i := Instant(5 * time.Second)
	if got := i.Add(time.Second).Sub(i); got != time.Second {
		t.Errorf("Add then Sub = %v, want 1s", got)
	}
	if i.IsZero() || !Instant(0).IsZero() {
		t.Error("only the zero Instant is zero")
	}
}
