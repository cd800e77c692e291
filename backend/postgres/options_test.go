package postgres

import (
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
)

func FuzzParseURL(f *testing.F) {
	f.Setenv("PGUSER", "u") // in a container, the account may have no name
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

func TestParseURL(t *testing.T) {
	setEnvironment(t, "PGUSER=u", nil) // in a container, the account may have no name
	for raw, want := range map[string]string{
		"postgres://u:p@h/d":                 "postgres://h:5432/d",
		"postgresql://u@h1,h2:5433/d":        "postgres://h1:5432,h2:5433/d",
		"postgres://h/d?advisory=hashtext":   "postgres://h:5432/d?advisory=hashtext",
		"postgres:///d?host=/run/postgresql": "postgres:///d?host=/run/postgresql",
		"postgres://h/d?advisory=x":          "",
		"postgres://h/d/e":                   "",
		"postgres://h/d?host=/run":           "",
		"postgres://h/d?sslmode=maybe":       "",
		"postgres://h/d?ca=/etc/ca.pem":      "",
	} {
		o, err := ParseURL(raw)
		if want == "" && err == nil || want != "" && (err != nil || o.address() != want) {
			t.Errorf("%s: %s, %v; want %q", raw, o.address(), err, want)
		}
	}
}
