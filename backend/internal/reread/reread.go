// Package reread lets a Go program pick up renewed certificates, although its URL never changes.
package reread

import "github.com/dlock/dlock/backend"

// URLOrCertificates is backend.Reload, except that without Settings.Reread it parses raw again. So parse must read nothing
// but the TLS files, since a program may have changed its environment.
func URLOrCertificates[O any](s backend.Settings, raw string, parse func(string) (O, error)) func() (O, error) {
	if s.Reread == nil {
		return func() (O, error) { return parse(raw) }
	}
	return backend.Reload(s, parse)
}
