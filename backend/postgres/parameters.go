package postgres

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
)

const defaultPort = "5432"

// parameter is a connection parameter of psql.
type parameter struct {
	name, variable string
	values         string // all valid ones, separated by spaces, or empty for any
	use            treatment
}

// treatment says what happens with the value of a parameter.
type treatment int

const (
	always      treatment = iota
	unlessNamed           // the environment counts only if the URL names no server
	notFromJob            // the environment never counts
	unsupported           // all values but the listed ones ask for security that dlock cannot give
)

var parameters = []parameter{
	{"host", "PGHOST", "", unlessNamed},
	{"hostaddr", "PGHOSTADDR", "", unlessNamed},
	{"port", "PGPORT", "", always},
	{"dbname", "PGDATABASE", "", always},
	{"service", "", "", notFromJob},
	{"user", "PGUSER", "", always},
	{"password", "PGPASSWORD", "", always},
	{"passfile", "PGPASSFILE", "", always},
	{"options", "PGOPTIONS", "", unlessNamed},
	{"application_name", "PGAPPNAME", "", always},
	{"connect_timeout", "PGCONNECT_TIMEOUT", "", always},
	{"target_session_attrs", "", "any read-write read-only primary standby prefer-standby", notFromJob},
	{"sslmode", "PGSSLMODE", "disable allow prefer require no-verify verify-ca verify-full", always},
	{"sslrootcert", "PGSSLROOTCERT", "", always},
	{"sslcert", "PGSSLCERT", "", always},
	{"sslkey", "PGSSLKEY", "", always},
	{"sslsni", "PGSSLSNI", "0 1 true false yes no on off", always},
	{"sslnegotiation", "PGSSLNEGOTIATION", "postgres direct", always},
	{"ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", tlsVersions, always},
	{"ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", tlsVersions, always},
	{"channel_binding", "PGCHANNELBINDING", "disable prefer require", always},
	{"require_auth", "PGREQUIREAUTH", "", always},
	{"gssencmode", "PGGSSENCMODE", "disable prefer", unsupported},
	{"sslcertmode", "PGSSLCERTMODE", "disable allow", unsupported},
	{"requiressl", "PGREQUIRESSL", "0 1", always},
	{"sslcrl", "PGSSLCRL", "", unsupported},
	{"sslcrldir", "PGSSLCRLDIR", "", unsupported},
	{"sslpassword", "", "", unsupported},
	{"requirepeer", "PGREQUIREPEER", "", unsupported},
}

const tlsVersions = "TLSv1 TLSv1.0 TLSv1.1 TLSv1.2 TLSv1.3"

// ignoredParameters are those of psql, and then those of frameworks and JDBC.
var ignoredParameters = strings.Fields(`keepalives keepalives_idle keepalives_interval keepalives_count tcp_user_timeout client_encoding
	fallback_application_name load_balance_hosts sslcompression krbsrvname gsslib gssdelegation min_protocol_version max_protocol_version
	pgbouncer supa pool pool_timeout pool_size pool_mode pool_max_conns pool_min_conns connection_limit socket_timeout timeout reconnect
	statement_cache_size statement_timeout prepared_statements encoding charset serverVersion timezone TimeZone search_path uselibpqcompat
	currentSchema ApplicationName connectTimeout socketTimeout loginTimeout tcpKeepAlive prepareThreshold reWriteBatchedInserts stringtype
	targetServerType`)

// accepts reports whether value is one of the listed values.
func (p parameter) accepts(value string) bool {
	return p.values == "" && p.use != unsupported || slices.Contains(strings.Fields(p.values), value)
}

// translateTLS turns the options of other clients into an sslmode.
func (s settings) translateTLS(jdbc bool) error {
	switch s.get("sslaccept") {
	case "strict":
		s["sslmode"] = setting{value: "verify-full", source: fromURL}
	case "", "accept_invalid_certs":
	default:
		return backend.InvalidURL("?sslaccept must be strict or accept_invalid_certs")
	}
	switch ssl := s.get("ssl"); {
	case ssl == "true" && jdbc:
		s.add("sslmode", "verify-full", fromURL)
	case ssl == "true", ssl == "1":
		s.add("sslmode", "require", fromURL)
	case ssl == "false", ssl == "0":
		s.add("sslmode", "disable", fromURL)
	default:
		s.add("sslmode", ssl, fromURL)
	}
	return nil
}

// config checks the settings, and returns the server that they describe.
func (s settings) config() (c serverConfig, err error) {
	for _, p := range parameters {
		switch {
		case !s.has(p.name) || p.accepts(s.get(p.name)):
		case p.use == unsupported:
			return c, s.invalid(p.name, "asks for something that dlock cannot enforce")
		default:
			return c, s.invalid(p.name, "must be one of: "+p.values)
		}
	}
	hosts, err := s.hosts()
	if err != nil {
		return c, err
	}
	seconds, err := strconv.ParseInt(cmp.Or(s.get("connect_timeout"), "0"), 10, 32)
	if err != nil && s.source("connect_timeout") == fromURL {
		return c, s.invalid("connect_timeout", "must be a number of seconds")
	}
	c = serverConfig{
		Host: hosts[0].Host, Hostaddr: hosts[0].Hostaddr, Port: hosts[0].Port, Multi: hosts[1:], Database: s.get("dbname"),
		User: s.get("user"), Password: s.get("password"), Passfile: s.get("passfile"), Options: s.get("options"),
		ApplicationName: cmp.Or(s.get("application_name"), "dlock"), ConnectTimeout: time.Duration(seconds) * time.Second,
		TargetSessionAttrs: s.get("target_session_attrs"),

		SSLRootCert: s.get("sslrootcert"), SSLCert: s.get("sslcert"), SSLKey: s.get("sslkey"),
		SSLSNI:                !slices.Contains([]string{"0", "false", "no", "off"}, s.get("sslsni")),
		SSLNegotiation:        s.get("sslnegotiation"),
		SSLMinProtocolVersion: s.get("ssl_min_protocol_version"),
		SSLMaxProtocolVersion: s.get("ssl_max_protocol_version"),
	}
	if len(c.Multi) > 0 {
		c.TargetSessionAttrs = cmp.Or(c.TargetSessionAttrs, "read-write") // a standby has no locks to give
	}
	c.SSLMode, err = s.sslMode()
	return c, err
}

// sslMode returns the sslmode, whose default depends on other settings.
func (s settings) sslMode() (sslMode, error) {
	mode, direct := sslMode(s.get("sslmode")), s.get("sslnegotiation") == "direct"
	inURL := func(name string, values ...string) bool {
		return s.source(name) == fromURL && slices.Contains(values, s.get(name))
	}
	switch {
	case s.get("sslrootcert") == systemRoots && mode != sslDisable, inURL("sslrootcert", systemRoots):
		return sslVerifyFull, nil // anybody can get a certificate from those
	case mode == "no-verify", mode == "" && (direct || s.get("requiressl") == "1"):
		return sslRequire, nil
	case direct && !requiresTLS(mode) && s.source("sslnegotiation") == s.source("sslmode"):
		return mode, s.invalid("sslnegotiation", "needs sslmode=require or a stricter mode")
	case !requiresTLS(mode) && (inURL("sslnegotiation", "direct") || inURL("requiressl", "1") || inURL("ssl", "true", "1")):
		return sslRequire, nil
	}
	return cmp.Or(mode, sslPrefer), nil
}

// hosts combines the lists of hosts, addresses and ports.
func (s settings) hosts() ([]serverHost, error) {
	names := strings.Split(cmp.Or(s.get("host"), s.get("hostaddr")), ",")
	addresses, ports := strings.Split(s.get("hostaddr"), ","), strings.Split(s.get("port"), ",")
	hosts := make([]serverHost, len(names))
	for i, name := range names {
		port, err := strconv.ParseUint(cmp.Or(strings.TrimSpace(ports[i%len(ports)]), defaultPort), 10, 16)
		if err != nil || port == 0 || len(ports) > 1 && len(ports) != len(names) {
			return nil, s.invalid("port", "must be a number up to 65535, or one for each host")
		}
		hosts[i] = serverHost{Host: cmp.Or(name, "localhost"), Port: uint16(port)}
		if address := addresses[i%len(addresses)]; address != "" {
			if hosts[i].Hostaddr, err = netip.ParseAddr(address); err != nil || len(addresses) != len(names) {
				return nil, s.invalid("hostaddr", "must be one IP address for each host")
			}
		}
	}
	return hosts, nil
}
