package sqlcommon

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
)

// VerifyChain makes c check the authority of the server's certificate, but not its host name.
func VerifyChain(c *tls.Config) { verify(c, "") }

// VerifyNameIfAny makes c check the authority, and the host name if the certificate has one. The certificate that MySQL
// creates at its first start has none.
func VerifyNameIfAny(c *tls.Config, name string) { verify(c, name) }

func verify(c *tls.Config, name string) {
	c.InsecureSkipVerify = true // replaces the check of crypto/tls, which always includes the name
	c.VerifyConnection = func(s tls.ConnectionState) error {
		leaf, opts := s.PeerCertificates[0], x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool()}
		for _, other := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(other)
		}
		if len(leaf.DNSNames)+len(leaf.IPAddresses) > 0 {
			opts.DNSName = name
		}
		if _, err := leaf.Verify(opts); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
}

// TLSVersions returns the lowest and the highest of one or more versions such as "TLSv1.3".
func TLSVersions(names ...string) (lowest, highest uint16, err error) {
	known := map[string]uint16{
		"tlsv1": tls.VersionTLS10, "tlsv1.0": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
	}
	lowest = tls.VersionTLS13
	for _, name := range names {
		v, ok := known[strings.ToLower(strings.TrimSpace(name))]
		if !ok {
			return 0, 0, errors.New("expected a version such as TLSv1.2 or TLSv1.3")
		}
		lowest, highest = min(lowest, v), max(highest, v)
	}
	return lowest, highest, nil
}
