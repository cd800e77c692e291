package dial

import (
	"net"
	"strings"
	"testing"
)

func TestFamiliesTakeTurns(t *testing.T) {
	for resolved, want := range map[string]string{
		"":                                  "",
		"::1 ::2":                           "::1 ::2",
		"::1 ::2 ::3 127.0.0.1":             "::1 127.0.0.1 ::2 ::3",
		"::1 ::2 127.0.0.1 127.0.0.2":       "::1 127.0.0.1 ::2 127.0.0.2",
		"::1 127.0.0.1 127.0.0.2 127.0.0.3": "::1 127.0.0.1 127.0.0.2 127.0.0.3",
		"127.0.0.1 127.0.0.2 ::1":           "127.0.0.1 ::1 127.0.0.2",
	} {
		var ips []net.IPAddr
		for addr := range strings.FieldsSeq(resolved) {
			ips = append(ips, net.IPAddr{IP: net.ParseIP(addr)})
		}
		if got := strings.Join(alternateFamilies(ips), " "); got != want {
			t.Errorf("%q became %q, want %q", resolved, got, want)
		}
	}
}
