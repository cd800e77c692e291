package bench

// Broken reports whether a service had two holders at once, or a fencing token that did not grow.
//
// Deprecated: use [Report.Safe], which reports the opposite.
func (r Report) Broken() bool { return !r.Safe() }
