package consul

import "github.com/dlock/dlock/testkit/backendtest"

// A test must give up before a query ends by itself, or it would pass although its wake-up was lost.
func init() { longestQuery = 5 * backendtest.Patience }
