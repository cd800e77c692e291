package etcd

import "github.com/dlock/dlock/testkit/backendtest"

// A test must give up before a watch ends by itself, or it would pass although its wake-up was lost.
func init() { longestWatch = 5 * backendtest.Patience }
