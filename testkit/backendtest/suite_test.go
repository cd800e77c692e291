package backendtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// TestSuite checks that a service in memory passes the suite. It tests package record too.
func TestSuite(t *testing.T) {
	for _, silent := range []bool{false, true} {
		for name, open := range map[string]func() *memorytest.Server{
			"complete":          func() *memorytest.Server { return &memorytest.Server{Silent: silent} },
			"no detached locks": func() *memorytest.Server { return &memorytest.Server{Silent: silent, NoDetached: "for the test"} },
			"overflow":          func() *memorytest.Server { return &memorytest.Server{Silent: silent, Room: 1} },
		} {
			t.Run(fmt.Sprintf("%s, no notifications %v", name, silent), func(t *testing.T) {
				backendtest.Run(t, "ns", func(*testing.T) backendtest.Service {
					s := open()
					s.Latency = 100 * time.Microsecond // virtual time stands still unless somebody waits
					return backendtest.Service{
						Dial: s.Open, Wipe: s.Wipe, Newer: func(name string) { s.Newer("ns", name) }, Bubble: virtualtime.Test,
					}
				})
			})
		}
	}
}
