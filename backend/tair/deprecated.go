package tair

// Schemes lists the URL schemes of this service.
//
// Deprecated: use Find of the package backend/services.
var Schemes = []string{"tair", "tairs"}
