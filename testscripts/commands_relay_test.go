package testscripts

import (
	"regexp"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlock/dlock/testkit/relay"
)

var serverAddr = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// cmdRelay returns the command that sets $RELAYED to a URL which reaches the script's locks through relays. They end with t.
func cmdRelay(t *testing.T) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 0 {
			ts.Fatalf("usage: relay")
		}
		script := ts.Value(backgroundKey{}).(*background)
		ts.Setenv("RELAYED", serverAddr.ReplaceAllStringFunc(ts.Getenv("DLOCK_BACKEND"), func(addr string) string {
			r := relay.New(t, addr)
			script.relays = append(script.relays, r)
			return r.Addr()
		}))
	}
}

// cmdCutOff makes the relays drop everything from now on.
func cmdCutOff(ts *testscript.TestScript, neg bool, args []string) {
	relays := ts.Value(backgroundKey{}).(*background).relays
	if neg || len(args) != 0 || len(relays) == 0 {
		ts.Fatalf("usage: cut-off, after relay")
	}
	for _, r := range relays {
		r.Hole()
	}
}
