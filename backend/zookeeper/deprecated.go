package zookeeper

import "github.com/dlock/dlock/backend"

// MaxTTL is the longest lease.
//
// Deprecated: use [backend.MaxTTL].
const MaxTTL = backend.MaxTTL
