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

func TestUnresolvedNamesAHangingLookup(t *testing.T) {
	answer := make(chan []string)
	h := &host{name: "hanging.test", lookUp: func(string) ([]string, error) { return <-answer, nil }}
	hosts.Store(h.name, h)
	next, _ := h.ask()
	if err := Unresolved("hanging.test:1"); err == nil {
		t.Error("no error during the lookup")
	}
	answer <- []string{"127.0.0.1"}
	<-next.ready
	if err := Unresolved("hanging.test:1"); err != nil {
		t.Errorf("after the lookup: %v", err)
	}
}
