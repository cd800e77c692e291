package backend

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Scheme describes the backend URLs of one scheme.
type Scheme struct {
	Name     string   // "redis"
	Form     string   // what such a URL looks like, for error messages
	Port     string   // default port
	MinHosts int      // fewest hosts that the URL must name
	MaxHosts int      // most hosts that it may name
	Logins   bool     // each host may have a user and a password of its own
	TLS      bool     // the connection uses TLS
	Options  []string // options that may follow the "?", without those for TLS files
	OwnTLS   bool     // Options has all options for TLS, and the service reads them
	Ignored  []string // options of other clients that concern neither the place of a lock nor security; they are dropped
}

// AnyHosts is the MaxHosts of a scheme without a limit.
const AnyHosts = 1 << 10

// Address is a parsed backend URL.
type Address struct {
	Scheme  string
	Login                     // of the first host that has one
	Hosts   []string          // host:port, with the default port filled in
	Logins  []Login           // one for each host
	Path    string            // decoded; empty, or starts with a slash
	Options map[string]string // without those for TLS files
	Files   TLSFiles
	TLS     *tls.Config // nil without TLS
}

// Login is a user name with a password. Both may be empty.
type Login struct{ User, Password string }

// Settings are what a lock service needs to know beside its URL.
type Settings struct {
	Namespace    string // prefix of all lock names
	NamespaceSet bool   // false: the service uses its default

	// Reread returns the URL again, since the file that contains it may have a new password.
	Reread func() (string, error)

	Warn   func(msg string) // prints a warning about a risk for locks
	Note   func(msg string) // prints what a person should know
	Detail func(msg string) // prints what only --verbose shows
}

// NamespaceOr returns the namespace, or other if the user did not choose one.
func (s Settings) NamespaceOr(other string) string {
	if s.NamespaceSet {
		return s.Namespace
	}
	return other
}

// NamespaceBelow returns the namespace of locks below a prefix. By default, they have none, since the prefix keeps them
// apart from others already. Without a prefix, the default is "dlock".
func (s Settings) NamespaceBelow(prefix string) string {
	if prefix != "" {
		return s.NamespaceOr("")
	}
	return s.NamespaceOr("dlock")
}

// Reload returns a function for Reloader.Read that reads the URL again and parses it.
func Reload[O any](s Settings, parse func(raw string) (O, error)) func() (O, error) {
	if s.Reread == nil {
		return nil
	}
	return func() (O, error) {
		raw, err := s.Reread()
		if err != nil {
			return *new(O), err
		}
		return parse(raw)
	}
}

// SchemeOf returns the scheme of a URL in small letters, or "".
func SchemeOf(raw string) string {
	name, _, found := strings.Cut(raw, "://")
	if !found {
		return ""
	}
	return strings.ToLower(name)
}

// ParseAddress parses a URL of one of these schemes, and reads the TLS files that it names. All
// errors are ErrInvalid, and show no part of the URL that may belong to a password.
func ParseAddress(raw string, schemes []Scheme) (Address, error) {
	i := slices.IndexFunc(schemes, func(s Scheme) bool { return s.Name == SchemeOf(raw) })
	if i < 0 {
		return Address{}, InvalidURL("expected %s", schemes[0].Form)
	}
	s, a := schemes[i], Address{Scheme: schemes[i].Name}
	_, rest, _ := strings.Cut(raw, "://")
	authority, tail := rest, ""
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		authority, tail = rest[:i], rest[i:]
	}
	u, err := url.Parse("x://host" + tail)
	if err != nil || strings.Contains(tail, "#") {
		return a, InvalidURL("expected %s. Write # as %%23 and %% as %%25", s.Form)
	}
	a.Path = u.Path
	if strings.Contains(u.EscapedPath(), "@") {
		// An unescaped "/" in a password makes the rest of the password look like a path.
		return a, InvalidURL("unexpected @ in the path. Write a / in a password as %%2F, and an @ in the path as %%40")
	}
	if err := a.readHosts(authority, s); err != nil {
		return a, err
	}
	return a, a.readOptions(u, s)
}

// readHosts reads the part of a URL that names hosts and logins.
func (a *Address) readHosts(authority string, s Scheme) error {
	entries := []string{authority}
	if s.Logins {
		entries = strings.Split(authority, ",")
	}
	for _, entry := range entries {
		at := strings.LastIndexByte(entry, '@')
		login, err := parseLogin(entry[:max(at, 0)])
		if err != nil {
			return InvalidURL("cannot read the password. Write @ , / ? # and %% in it as %%40 %%2C %%2F %%3F %%23 and %%25")
		}
		if a.Login == (Login{}) {
			a.Login = login
		}
		for host := range strings.SplitSeq(entry[at+1:], ",") {
			if authority == "" || host == "" && s.MinHosts == 0 && at >= 0 {
				continue
			}
			addr, ok := hostPort(host, s.Port)
			if !ok {
				return InvalidURL("invalid host or port. Expected %s", s.Form)
			}
			a.Hosts, a.Logins = append(a.Hosts, addr), append(a.Logins, login)
		}
	}
	for i, login := range a.Logins {
		if login == (Login{}) {
			a.Logins[i] = a.Login
		}
	}
	if n := len(a.Hosts); n < s.MinHosts || n > s.MaxHosts {
		return InvalidURL("the number of hosts is %d. Expected %s", n, s.Form)
	}
	return nil
}

func parseLogin(text string) (Login, error) {
	u, err := url.Parse("x://" + text + "@host")
	if err != nil {
		return Login{}, err
	}
	password, _ := u.User.Password()
	return Login{u.User.Username(), password}, nil
}

// hostPort returns host:port for a host that may lack its port.
func hostPort(host, port string) (string, bool) {
	u, err := url.Parse("x://" + host)
	if err != nil || u.Host != host || strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII }) {
		return "", false // resolvers expect names in ASCII
	}
	if u.Port() != "" {
		port = u.Port()
	} else if strings.HasSuffix(host, ":") {
		return "", false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(u.Hostname(), port), err == nil && n > 0 && u.Hostname() != ""
}

// tlsOptions are the options that name TLS files.
var tlsOptions = []string{"ca", "cert", "key", "server-name"}

// readOptions reads the part of a URL after the "?".
func (a *Address) readOptions(u *url.URL, s Scheme) (err error) {
	known := s.Options
	if s.Port != "" && !s.OwnTLS {
		known = slices.Concat(s.Options, tlsOptions)
	}
	if a.Options, err = urlOptions(u, known, s.Ignored); err != nil {
		return err
	}
	a.Files = TLSFiles{a.Options["ca"], a.Options["cert"], a.Options["key"], a.Options["server-name"]}
	for _, name := range tlsOptions {
		delete(a.Options, name)
	}
	encrypted := s.TLS
	if slices.Contains(s.Options, "tls") { // in place of a second scheme
		switch want := a.Options["tls"]; {
		case want != "" && want != "true" && want != "false":
			return InvalidURL("?tls must be true or false")
		case want == "false" && a.Files != TLSFiles{}:
			return InvalidURL("?tls=false excludes ?ca, ?cert, ?key and ?server-name")
		default:
			encrypted = want == "true" || a.Files != TLSFiles{}
		}
	}
	switch {
	case encrypted:
		a.TLS, err = a.Files.Config()
	case a.Files != TLSFiles{}:
		service, _, _ := strings.Cut(s.Name, "+")
		return InvalidURL("?ca, ?cert, ?key and ?server-name need TLS: use %ss%s://", service, s.Name[len(service):])
	}
	return err
}

// String returns the URL without the login and without options.
func (a Address) String() string { return a.Show() }

// Show returns the URL without the login, and of its options only these.
func (a Address) Show(options ...string) string {
	u := url.URL{Scheme: a.Scheme, Host: strings.Join(a.Hosts, ","), Path: a.Path}
	u.RawPath = strings.ReplaceAll((&url.URL{Path: a.Path}).EscapedPath(), "@", "%40")
	var shown []string
	for _, name := range options {
		if v := a.Options[name]; v != "" {
			shown = append(shown, name+"="+strings.ReplaceAll(url.QueryEscape(v), "%2F", "/"))
		}
	}
	u.RawQuery = strings.Join(shown, "&")
	return u.String()
}

// InvalidURL returns an ErrInvalid about a backend URL.
func InvalidURL(format string, args ...any) error {
	return fmt.Errorf("%w backend URL: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// urlOptions reads the options after the "?". Each must be known and be given once, with a value.
// Errors show no values, and no name that may be part of a password with an unescaped "?".
func urlOptions(u *url.URL, known, ignored []string) (map[string]string, error) {
	values, err := url.ParseQuery(u.RawQuery)
	if err != nil { // ParseQuery skips what it cannot read
		return nil, InvalidURL("cannot read the options after the ?. Write %% as %%25, and ; as %%3B")
	}
	options := map[string]string{}
	for name, vs := range values {
		switch {
		case slices.Contains(known, name) && len(vs) == 1 && vs[0] != "":
			options[name] = vs[0]
		case slices.Contains(known, name):
			return nil, InvalidURL("?%s must be given once, with a value", name)
		case slices.Contains(ignored, name):
		case strings.Contains(u.RawQuery, "@"):
			return nil, InvalidURL("unknown option. Write a ? in a password as %%3F")
		default:
			return nil, InvalidURL("unknown option ?%s. Known options: %s", name, strings.Join(known, " "))
		}
	}
	return options, nil
}

// TLSFiles are the files for a TLS connection. All of them are optional.
type TLSFiles struct{ CA, Cert, Key, ServerName string }

// Config reads the files. Errors are ErrInvalid.
func (f TLSFiles) Config() (*tls.Config, error) {
	if (f.Cert == "") != (f.Key == "") {
		return nil, InvalidURL("use ?cert and ?key together")
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: f.ServerName}
	if f.CA != "" {
		pem, err := os.ReadFile(f.CA)
		if err != nil {
			return nil, InvalidURL("?ca: %v", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, InvalidURL("?ca: %s contains no certificate", f.CA)
		}
	}
	if f.Cert != "" {
		pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
		if err != nil {
			return nil, InvalidURL("?cert and ?key: %v", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
