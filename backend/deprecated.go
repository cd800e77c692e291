package backend

import (
	"crypto/tls"
	"net/url"
	"strings"
)

// Found returns a check with a problem.
//
// Deprecated: use [Problem].
func Found(name string, level Level, hint, format string, args ...any) Check {
	return Problem(name, level, hint, format, args...)
}

// TLSConfig reads the files for a TLS connection.
//
// Deprecated: use [TLSFiles.Config].
func TLSConfig(ca, cert, key, serverName string) (*tls.Config, error) {
	if cert == "" {
		key = "" // TLSFiles refuses a key without a certificate
	}
	return TLSFiles{CA: ca, Cert: cert, Key: key, ServerName: serverName}.Config()
}

// URLOptions reads the options of a URL. Each must be known and be given once, with a value.
//
// Deprecated: use [ParseAddress].
func URLOptions(u *url.URL, known ...string) (map[string]string, error) {
	return urlOptions(u.RawQuery, known, nil)
}

// CheckURLPath refuses a path with an unescaped @, since a part of a password may precede it.
//
// Deprecated: use [ParseAddress].
func CheckURLPath(u *url.URL) error {
	if strings.Contains(u.EscapedPath(), "@") {
		return InvalidURL("an @ follows the host. Write a / in a password as %%2F, and an @ in the path as %%40")
	}
	return nil
}

// SetURLPath sets a path that CheckURLPath accepts.
//
// Deprecated: use [Address.String].
func SetURLPath(u *url.URL, path string) {
	u.Path, u.RawPath = path, ""
	u.RawPath = strings.ReplaceAll(u.EscapedPath(), "@", "%40")
}
