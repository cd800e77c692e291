package backend

import (
	"crypto/tls"
	"crypto/x509"

	"github.com/dlock/dlock/internal/limited"
)

// TLSFiles are the files for a TLS connection. All of them are optional.
type TLSFiles struct{ CA, Cert, Key, ServerName string }

// Config reads the files. Errors are ErrInvalid.
func (f TLSFiles) Config() (*tls.Config, error) {
	if (f.Cert == "") != (f.Key == "") {
		return nil, InvalidURL("use ?cert and ?key together")
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: f.ServerName}
	if f.CA != "" {
		pem, err := limited.ReadText(f.CA, limited.ConfigFile)
		if err != nil {
			return nil, InvalidURL("?ca: %v", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, InvalidURL("?ca: %s contains no certificate", f.CA)
		}
	}
	if f.Cert != "" {
		pair, err := f.keyPair()
		if err != nil {
			return nil, InvalidURL("?cert and ?key: %v", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

func (f TLSFiles) keyPair() (tls.Certificate, error) {
	cert, err := limited.ReadText(f.Cert, limited.SmallFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := limited.ReadText(f.Key, limited.SmallFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
