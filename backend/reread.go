package backend

// This file lets a Go program pick up renewed certificates, although its URL never changes.

// ReloadURLOrCertificates is Reload, except that without Settings.Reread it parses raw again. So parse must read nothing
// but the TLS files, since a program may have changed its environment.
func ReloadURLOrCertificates[O any](s Settings, raw string, parse func(string) (O, error)) func() (O, error) {
	if s.Reread == nil {
		return func() (O, error) { return parse(raw) }
	}
	return Reload(s, parse)
}
