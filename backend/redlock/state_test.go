package redlock

import (
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
)

// TestHolder: the servers do not answer at the same moment, and some do not answer at all.
func TestHolder(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		servers int
		tokens  []string // of the servers that answer
		want    string
	}{
		{"a free lock", 3, []string{"", "", ""}, ""},
		{"a minority is not enough", 3, []string{"a", "", ""}, ""},
		{"the silent server may know the holder too", 3, []string{"a", ""}, "a"},
		{"a release and a new holder", 5, []string{"a", "b", "b", "b"}, "b"},
		{"split votes", 5, []string{"a", "a", "b", "b", ""}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var states []state
			for _, token := range tt.tokens {
				var s state
				if token != "" {
					s.leases = []lease{{value: token, claim: claim{Token: token}}}
				}
				states = append(states, s)
			}
			b := &Backend{servers: make([]*server, tt.servers)}
			got := ""
			for _, l := range b.holders(states) {
				got += l.Token
			}
			if got != tt.want {
				t.Errorf("holders %q, want %q", got, tt.want)
			}
		})
	}
}

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

func TestLimitsNeedNoServer(t *testing.T) {
	t.Parallel()
	b := New(Options{})
	defer b.Close()
	if got := b.Limits(); got.Kind != "redlock" || got.Connect != 0 {
		t.Errorf("the limits are %+v", got)
	}
}

func TestTurnWithAnyNumberOfWaiters(t *testing.T) {
	t.Parallel()
	w := waiter{took: 91685185 * time.Nanosecond}
	for _, waiters := range []string{"", "-3", "0", "1", "2", "140344612182023", "9223372036854775807", "-9223372036854775808"} {
		if got := w.turn(waiters); got < 0 || got > longestPoll {
			t.Errorf("with %q waiters, the turn comes after %v", waiters, got)
		}
	}
}
