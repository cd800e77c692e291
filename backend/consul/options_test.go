package consul_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/consul"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
)

func TestParseURL(t *testing.T) {
	t.Chdir(t.TempDir())
	daemon.Certificate(t, "x", "y")
	for raw, want := range map[string]struct{ address, scheme, token, prefix, shown string }{
		"consul://c":                             {"c:8500", "", "", "", "consul://c:8500"},
		"consul://c/a?node=dlock-sessions":       {"c:8500", "", "", "a", "consul://c:8500/a"},
		"consul://c:1/a/b/":                      {"c:1", "", "", "a/b", "consul://c:1/a/b"},
		"consul://:hunter2@c/a":                  {"c:8500", "", "hunter2", "a", "consul://c:8500/a"},
		"consuls://:hunter%3F2@c:8501?ca=x":      {"c:8501", "https", "hunter?2", "", "consuls://c:8501"},
		"consul://[::1]/a?dc=x&ns=y":             {"[::1]:8500", "", "", "a", "consul://[::1]:8500/a"},
		"consul://u:hunter2@c/a?partition=x":     {"c:8500", "", "", "a", "consul://c:8500/a"},
		"consul://c/a%20b?token-file=/x/y":       {"c:8500", "", "", "a b", "consul://c:8500/a%20b"},
		"consuls://c?cert=x&key=y&server-name=z": {"c:8500", "https", "", "", "consuls://c:8500"},
	} {
		o, err := consul.ParseURL(raw)
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}
		if c := o.Config; c.Address != want.address || c.Scheme != want.scheme || c.Token != want.token || o.Prefix != want.prefix {
			t.Errorf("%s: %+v, want %+v", raw, o, want)
		}
		if shown := consul.New(o).Limits().Address; shown != want.shown {
			t.Errorf("%s is shown as %s, want %s", raw, shown, want.shown)
		}
	}
}

func TestParseURLRefuses(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{
		"consul://hunter2@c", "consul://:hunter2@c,d", "consul://:hunter2@c/a//b", "consul://:hunter2@c/../b", "consul://:hunter2@c/a.dlock",
		"consul://:hunter2@c/a.dlock/b", "consul://:hunter2@c?x=1", "consul://:hunter2@c?dc=", "consul://:hunter2@c?dc=1&dc=2", "consul://:hunter2@c#x",
		"consul://:hunter2@c?token-file=x", "consul://:hunter2@c?ca=x", "consuls://:hunter2@c?cert=x", "consul://c?x:hunter2@y=1", "consul:hunter2",
		"consul://c?node=", "consul://c?node=..", "consul://c?node=a%0Ab", "consul://c?node=a?token=hunter2",
	} {
		_, err := consul.ParseURL(raw)
		if !errors.Is(err, backend.ErrInvalid) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want invalid, without the token", raw, err)
		}
	}
}

// TestEnvironment checks that Consul's variables supply what the URL leaves out.
func TestEnvironment(t *testing.T) {
	t.Setenv("CONSUL_HTTP_ADDR", "https://user:hunter2@c:1")
	o, err := consul.ParseURL("consul:///a")
	if err != nil {
		t.Fatal(err)
	}
	if shown := consul.New(o).Limits().Address; shown != "consul://c:1/a" {
		t.Errorf("shown as %s", shown)
	}
}

func TestAddressShowsNoSecret(t *testing.T) {
	closed := daemon.ClosedAddr(t)
	for _, address := range []string{"http://user:hunter2@" + closed, closed + "?token=hunter2"} {
		t.Setenv("CONSUL_HTTP_ADDR", address)
		b := open(t, "consul:///x", "")
		if _, err := b.Inspect(t.Context()); !errors.Is(err, backend.ErrInvalid) || strings.Contains(fmt.Sprint(err, b.Locate("j")), "hunter2") {
			t.Errorf("%s: %v, %v", address, err, b.Locate("j"))
		}
	}
}

func TestVariableDoesNotTurnOffTheAuthorityInTheURL(t *testing.T) {
	agent := httptest.NewTLSServer(http.NotFoundHandler())
	defer agent.Close()
	stranger := filepath.Join(t.TempDir(), "ca")
	daemon.Certificate(t, stranger, stranger+".key")
	t.Setenv("CONSUL_HTTP_SSL_VERIFY", "false")
	_, err := open(t, "consuls://"+agent.Listener.Addr().String()+"?ca="+stranger, "").Inspect(t.Context())
	if err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("%v, want an untrusted certificate", err)
	}
}

func TestLocate(t *testing.T) {
	t.Setenv("CONSUL_HTTP_ADDR", "https://user:hunter2@c:1")
	t.Setenv("CONSUL_NAMESPACE", "team")
	t.Setenv("CONSUL_PARTITION", "other")
	const want = "[{server c:1 CONSUL_HTTP_ADDR} {partition p URL} {Consul namespace team CONSUL_NAMESPACE} {key x/a%2Fb/.lock URL}]"
	if got := fmt.Sprint(open(t, "consul:///x?partition=p", "").Locate("a/b")); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestFiles also checks that neither the certificates of the job nor the logger of the program matter.
func TestFiles(t *testing.T) {
	file, logger := filepath.Join(t.TempDir(), "token"), log.Writer()
	t.Setenv("CONSUL_CACERT", file+".missing")
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "got <"+r.Header.Get("X-Consul-Token")+">", http.StatusBadRequest)
	}))
	defer agent.Close()
	for content, want := range map[string]string{"\ufeffabc\r\n": "got <abc>", "a\nb": "several lines", strings.Repeat("x", 2<<20): "too large"} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := open(t, "consul://"+agent.Listener.Addr().String()+"?token-file="+file, "").Inspect(t.Context())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if log.Writer() != logger || logger == io.Discard {
		t.Error("the standard logger has changed")
	}
}

func TestAnswersThatProveNothing(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]string{http.StatusOK: "does not match", http.StatusFound: "redirect"} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/txn" {
				w.Header().Set("Location", "/")
				w.WriteHeader(status)
			}
			fmt.Fprint(w, `{"ID":"session"}`)
		}))
		_, err := open(t, "consul://"+agent.Listener.Addr().String(), "").Acquire(t.Context(), backendtest.Request("j", backendtest.Exclusive))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		agent.Close()
	}
}
