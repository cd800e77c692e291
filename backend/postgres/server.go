package postgres

import (
	"net/netip"
	"strings"
	"time"
)

// serverConfig says which servers to connect to, and how. The fields are those of libpq.
type serverConfig struct {
	Host     string
	Hostaddr netip.Addr
	Port     uint16
	Multi    []serverHost // the servers after the first

	Database, User, Password, Passfile string
	Options, ApplicationName           string
	ConnectTimeout                     time.Duration
	TargetSessionAttrs                 string

	SSLMode                                      sslMode
	SSLRootCert, SSLCert, SSLKey                 string
	SSLSNI                                       bool
	SSLNegotiation                               string
	SSLMinProtocolVersion, SSLMaxProtocolVersion string
}

// serverHost is one of the servers.
type serverHost struct {
	Host     string
	Hostaddr netip.Addr
	Port     uint16
}

// sslMode is a value of the parameter sslmode.
type sslMode string

const (
	sslDisable    sslMode = "disable"
	sslAllow      sslMode = "allow"
	sslPrefer     sslMode = "prefer"
	sslRequire    sslMode = "require"
	sslVerifyCA   sslMode = "verify-ca"
	sslVerifyFull sslMode = "verify-full"
)

// quoteIdentifier quotes a name for SQL. Package pgx could do that too, but would slow down every start.
func quoteIdentifier(name string) string {
	name, _, _ = strings.Cut(name, "\x00")
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}
