//go:build testall

package testscripts

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration"
)

// startProxy returns the address of an HTTP proxy that passes these methods to one server, and refuses all others, as Squid does.
func startProxy(t *testing.T, server, methods string) string {
	pass := integration.Buffered(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server}))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(methods, r.Method) {
			pass.ServeHTTP(w, r)
		} else {
			http.Error(w, "Access denied", http.StatusForbidden)
		}
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

func TestDoctorNamesTheProxy(t *testing.T) {
	t.Parallel()
	server, dir := consultest.Start(t), t.TempDir()
	refusing, readOnly, working := startProxy(t, server.Addr(), ""), startProxy(t, server.Addr(), "GET"), startProxy(t, server.Addr(), "GET PUT DELETE")
	kubeconfig, token := filepath.Join(dir, "kubeconfig"), filepath.Join(dir, "token")
	for path, text := range map[string]string{token: "token", kubeconfig: `{"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
		"clusters": [{"name": "c", "cluster": {"server": "http://locks.invalid", "proxy-url": "http://ann:secret@` + refusing + `"}}]}`} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const consul, store = "consul://locks.invalid", "bucket/locks?region=r&endpoint=https://locks.invalid"
	names := func(proxy, hint string) string {
		return "warn proxy the request went through the proxy " + proxy + ", so the error may come from there hint: if " + hint
	}
	const bypass = "locks.invalid needs no proxy, add it to the list in no_proxy or NO_PROXY, whichever is set, or to both if both are"
	for _, tt := range []struct {
		name, url, proxy string
		variables        []string
		code             int
		warning          string
	}{
		{"a refusal", consul, refusing, nil, 69, names(refusing, bypass)},
		{"a refused write", consul, readOnly, nil, 69, names(readOnly, bypass)},
		{"a refused tunnel", "s3://key:secret@" + store, refusing, nil, 69, names(refusing, bypass)},
		{"refused credentials", "s3://" + store, refusing, []string{
			"AWS_WEB_IDENTITY_TOKEN_FILE=" + token, "AWS_ROLE_ARN=arn:aws:iam::1:role/jobs", "AWS_ENDPOINT_URL_STS=http://sts.invalid",
		}, 69, names(refusing, "sts.invalid needs no proxy")},
		{"proxy-url", "k8s:///jobs?kubeconfig=" + kubeconfig, working, nil, 69, names(refusing, "locks.invalid needs no proxy, remove proxy-url")},
		{"a proxy that works", consul, working, nil, 0, ""},
		{"a failure without a proxy", "consul://" + daemon.ClosedAddr(t), refusing, nil, 69, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command("dlock", "doctor", "-b", tt.url)
			proxy := "http://ann:secret@" + tt.proxy
			cmd.Env = append(append(os.Environ(), "HTTP_PROXY="+proxy, "HTTPS_PROXY="+proxy, "NO_PROXY=", "no_proxy="), tt.variables...)
			out, _ := cmd.CombinedOutput()
			got := strings.Join(strings.Fields(string(out)), " ")
			warnsAsExpected := strings.Contains(got, tt.warning) && strings.Contains(got, "warn proxy") == (tt.warning != "")
			if code := cmd.ProcessState.ExitCode(); code != tt.code || !warnsAsExpected || strings.Contains(got, "secret") {
				t.Errorf("code %d, want %d and %q:\n%s", code, tt.code, tt.warning, out)
			}
		})
	}
}
