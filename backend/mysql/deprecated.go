package mysql

import "github.com/dlock/dlock/backend"

// Mode is a value of the URL option mode. New programs set Options.Pessimistic.
type Mode string

// The modes. Table and Optimistic are the same.
const (
	Table       Mode = "table"
	Optimistic  Mode = "optimistic"
	Pessimistic Mode = "pessimistic"
)

// MaxTTL is the longest lease.
//
// Deprecated: use backend.MaxTTL.
const MaxTTL = backend.MaxTTL

// Schemes lists the URL schemes of this service.
//
// Deprecated: use services.Find.
var Schemes = []string{"mysql"}
