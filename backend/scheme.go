package backend

import "strings"

// SchemeOf returns the scheme of a URL in lower case, or "". It translates the spellings of other clients: the scheme of
// "jdbc:mariadb://…" and of "mysql+pymysql://…" is "mysql".
func SchemeOf(raw string) string {
	name, _ := cutScheme(raw)
	return name
}

// cutScheme returns what SchemeOf does, and the text after "://".
func cutScheme(raw string) (name, rest string) {
	name, rest, found := strings.Cut(raw, ":/")
	name = strings.TrimPrefix(strings.ToLower(name), "jdbc:")
	if !found || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789+_-.") != "" {
		return "", ""
	}
	name = standardScheme(name)
	switch {
	case strings.HasPrefix(rest, "/"):
		return name, rest[1:]
	case name == "file", name == "redis+unix", name == "consul", name == "consuls", name == "mysql": // as in file:/DIR
		return name, "/" + rest
	}
	return "", ""
}

func standardScheme(name string) string {
	if variant, ok := strings.CutPrefix(name, "valkey"); ok {
		return "redis" + variant
	}
	base, driver, _ := strings.Cut(name, "+")
	switch driver {
	case "ssl", "tls", "ssh", "srv", "unix": // these ask for security or for another server, and must not be dropped
		return name
	}
	switch base {
	case "mysql", "mysql2", "mariadb", "trilogy":
		return "mysql"
	case "postgres", "postgresql":
		return base
	case "postgis", "pgsql":
		return "postgres"
	}
	return name
}
