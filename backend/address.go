package backend

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/dlock/dlock/internal/secret"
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
	Options map[string]string // without outage and those for TLS files
	Files   TLSFiles
	TLS     *tls.Config // nil without TLS
}

// Login is a user name with a password. Both may be empty.
type Login struct{ User, Password string }

// ParseAddress parses a URL of one of these schemes, and reads the TLS files that it names. All
// errors are ErrInvalid, and show no part of the URL that may belong to a password.
func ParseAddress(raw string, schemes []Scheme) (Address, error) {
	name, rest := cutScheme(raw)
	i := slices.IndexFunc(schemes, func(s Scheme) bool { return s.Name == name })
	if i < 0 {
		return Address{}, InvalidURL("expected %s", schemes[0].Form)
	}
	s, a := schemes[i], Address{Scheme: name}
	if strings.ContainsFunc(rest, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return a, InvalidURL("it contains a line break or another control character")
	}
	authority, tail := cutAuthority(rest, s)
	path, query, _ := strings.Cut(tail, "?")
	decoded, err := url.PathUnescape(path)
	isFile := authority == "" && s.MaxHosts == 0 && (name == "file" || !strings.Contains(path, ":")) // not USER:PASSWORD@
	switch {
	case err != nil || strings.Contains(tail, "#"):
		return a, InvalidURL("expected %s. Write # as %%23 and %% as %%25", s.Form)
	case strings.Contains(path, "@") && !isFile:
		// An unescaped "/" in a password makes the rest of the password look like a path.
		return a, InvalidURL("unexpected @ in the path. Write a / in a password as %%2F, and an @ in the path as %%40")
	case name != "file" && secret.InOption(decoded):
		return a, misplacedOption()
	}
	a.Path = decoded
	if err := a.readHosts(authority, s); err != nil && strings.Contains(query, "@") {
		return a, fmt.Errorf("%w. In a password, write / as %%2F and ? as %%3F", err)
	} else if err != nil {
		return a, err
	}
	return a, a.readOptions(query, s)
}

// cutAuthority splits a URL without its scheme before the path. A password may contain "/", "?" and "#" where the text
// before that character cannot be a host, as in "user:a/b@host". So no valid URL changes its meaning.
func cutAuthority(rest string, s Scheme) (authority, tail string) {
	end := func(from int) int { return from + strings.IndexAny(rest[from:]+"/", "/?#") }
	i := end(0)
	at := strings.LastIndexByte(beforeOptions(rest), '@')
	last := rest[strings.LastIndexByte(rest[:i], '@')+1 : i]
	if at > i && s.MaxHosts > 0 && strings.Contains(last, ":") && slices.ContainsFunc(strings.Split(last, ","), invalidHost) {
		i = end(at)
	}
	return rest[:i], rest[i:]
}

// readHosts reads the part of a URL that names hosts and logins.
func (a *Address) readHosts(authority string, s Scheme) error {
	entries := []string{authority}
	if s.Logins {
		entries = strings.Split(authority, ",")
	}
	for _, entry := range entries {
		at := strings.LastIndexByte(entry, '@')
		user, password, _ := strings.Cut(entry[:max(at, 0)], ":")
		login := Login{decodeCredential(user), decodeCredential(password)}
		afterPort := password[strings.IndexAny(password+"&", "&;, "):] // in HOST:PORT,password=A@B
		if secret.InOption(user) || secret.InOption(afterPort) || secret.InOption(entry[at+1:]) {
			return misplacedOption()
		}
		if a.Login == (Login{}) {
			a.Login = login
		}
		for host := range strings.SplitSeq(entry[at+1:], ",") {
			if authority == "" || host == "" && s.MinHosts == 0 && at >= 0 {
				continue
			}
			addr, ok := hostPort(host, s.Port)
			if !ok || mayStartWithLogin(host) {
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
		return wrongHostCount(n, s)
	}
	return nil
}

// wrongHostCount returns the error for a URL with too few or too many hosts.
func wrongHostCount(n int, s Scheme) error {
	switch {
	case n == 0:
		return InvalidURL("the host is missing. Expected %s", s.Form)
	case n < s.MinHosts:
		return InvalidURL("%s:// needs at least %d hosts, not %d. Expected %s", s.Name, s.MinHosts, n, s.Form)
	case s.MaxHosts == 0:
		return InvalidURL("%s:// takes no host. Expected %s", s.Name, s.Form)
	case s.MaxHosts > 1:
		return InvalidURL("%s:// takes at most %d hosts, not %d", s.Name, s.MaxHosts, n)
	case s.Name == "redis", s.Name == "rediss":
		redlock := strings.Replace(s.Name, "redis", "redlock", 1)
		return InvalidURL("%[1]s:// takes one host, not %[2]d. Use %[3]s:// for independent servers, %[1]s+sentinel:// for Sentinel, "+
			"or %[1]s+cluster:// for a cluster", s.Name, n, redlock)
	}
	return InvalidURL("%s:// takes one host, not %d. Expected %s", s.Name, n, s.Form)
}

// decodeCredential decodes a user name or a password. One with a "%" that starts no escape was not encoded at all.
func decodeCredential(text string) string {
	if decoded, err := url.PathUnescape(text); err == nil {
		return decoded
	}
	return text
}

func invalidHost(host string) bool {
	_, ok := hostPort(host, "1")
	return !ok
}

// mayStartWithLogin recognizes USER:PASSWORD@HOST:PORT without its "@". It would pass for an IPv6 address without brackets,
// and so the password would appear in every message.
func mayStartWithLogin(host string) bool {
	if strings.Count(host, ":") < 2 || strings.HasPrefix(host, "[") {
		return false
	}
	_, whole := netip.ParseAddr(host)
	_, withoutPort := netip.ParseAddr(host[:strings.LastIndexByte(host, ':')])
	return whole != nil && withoutPort != nil
}

// hostPort returns host:port for a host that may lack its port.
func hostPort(host, port string) (string, bool) {
	u, err := url.Parse("x://" + host)
	if err != nil || u.Host != host || strings.ContainsAny(host, "=&;") || strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII }) {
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
func (a *Address) readOptions(query string, s Scheme) (err error) {
	known := s.Options
	if s.Port != "" && !s.OwnTLS {
		known = slices.Concat(s.Options, tlsOptions)
	}
	if a.Options, err = urlOptions(query, slices.Concat(known, []string{outageOption}), s.Ignored); err != nil {
		return err
	}
	delete(a.Options, outageOption) // it concerns no service, and must not move a lock
	if _, err := outageIn(query); err != nil || s.OwnTLS {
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
			return InvalidURL("?tls=false cannot be combined with ?ca, ?cert, ?key or ?server-name")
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
