package kubernetes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
)

func open(t testing.TB, url, prefix string) backend.Backend {
	t.Helper()
	b, err := Open(url, backend.Settings{Namespace: prefix, NamespaceSet: true})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// use opens the locks of a URL until the test ends.
func use(t testing.TB, url string) backend.Backend {
	t.Helper()
	b := open(t, url, "")
	t.Cleanup(func() { b.Close() })
	return b
}

func exclusive(name string) backend.Request {
	return backendtest.Request(name, backendtest.Exclusive)
}

const leases = "/apis/coordination.k8s.io/v1/namespaces/jobs/leases"

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

func TestParseURL(t *testing.T) {
	for raw, want := range map[string]string{
		"k8s:///jobs":                        "k8s:///jobs",
		"k8s:///jobs/":                       "k8s:///jobs",
		"k8s://":                             "k8s:///",
		"k8s:///jobs?context=a&kubeconfig=b": "k8s:///jobs?kubeconfig=b&context=a",
		"k8s://host/jobs":                    "",
		"k8s:///Jobs":                        "",
		"k8s:///a/b":                         "",
		"k8s:///a.b":                         "",
		"k8s://u:p@/jobs":                    "",
	} {
		o, err := ParseURL(raw)
		if want == "" && !errors.Is(err, backend.ErrInvalid) || want != "" && (err != nil || o.address() != want) {
			t.Errorf("%s: %s, %v; want %q", raw, o.address(), err, want)
		}
	}
}

// FuzzObjectName checks that Kubernetes accepts the names of Leases, and that two locks never share one.
func FuzzObjectName(f *testing.F) {
	f.Add("", "a", "a", "")
	f.Add("", "nightly", "", "Nightly")
	f.Add("", objectName("", "A"), "", "A")
	f.Add("a", "b", "", "a\nb")
	f.Fuzz(func(t *testing.T, prefix1, name1, prefix2, name2 string) {
		if backend.CheckName(name1) != nil || backend.CheckName(name2) != nil || strings.Contains(prefix1+prefix2, "\n") {
			return
		}
		one, two := objectName(prefix1, name1), objectName(prefix2, name2)
		if !isObjectName(one) {
			t.Errorf("%q is not a name of an object", one)
		}
		if (one == two) != (prefix1 == prefix2 && name1 == name2) {
			t.Errorf("%q %q and %q %q have the Leases %s and %s", prefix1, name1, prefix2, name2, one, two)
		}
	})
}

// config has what kubectl and the tools of cloud providers write.
const config = `# a comment
apiVersion: v1
kind: Config
preferences: {}
current-context: one
contexts:
- context:
    cluster: c
    user: token
  name: one
- context:
    cluster: c
    namespace: "jobs"
    user: plugin
  name: two
- name: broken
  context:
      cluster: c
      user: missing
clusters:
  - name: 'c'
    cluster:
      server: https://host:6443/ # another comment
      certificate-authority-data: Y2VydA==
      insecure-skip-tls-verify: true
users:
- name: token
  user:
    tokenFile: t
- name: plugin
  user:
    exec:
      apiVersion: client.authentication.k8s.io/v1
      args:
      - hello
      - "--not: a key"
      command: ./login
      env:
      - name: GREETING
        value: '!'
      installHint: Install this program by following
        https://example.com/a#b
      provideClusterInfo: false
- name: kubelogin
  user:
    exec:
      command: kubelogin
      installHint: |
        kubelogin is not installed.
        See https://aka.ms/aks/kubelogin
      provideClusterInfo: false
- name: folded
  user:
    token: >-
      secret
    username: >
      a
      b
- name: none
  user:
`

func FuzzKubeconfig(f *testing.F) {
	f.Add(config, "one")
	f.Add("", "")
	f.Add(`{"users": [{"user": {"client-key-data": "%"}}], "contexts": [{}], "clusters": [{}]}`, "")
	f.Add(`{"users": [{"user": {"token": "t"}}], "contexts": [{}], "clusters": [{"cluster": {"server": "http://u:p@h"}}]}`, "")
	f.Fuzz(func(t *testing.T, text, context string) {
		k, err := parseKubeconfig(text, "/nonexistent")
		if err != nil {
			return
		}
		c, err := k.cluster(context)
		if err != nil {
			return
		}
		if strings.Contains(c.server, "@") {
			t.Errorf("messages would show the login in %s", c.server)
		}
		if !strings.HasPrefix(c.server, "https://") && (c.token+c.tokenFile != "" || c.plugin != nil) {
			t.Errorf("%s would get a token without TLS", c.server)
		}
	})
}

func TestKubeconfig(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "config")
	write(t, file, config)
	login := `#!/bin/sh
printf '{"status": {"token": "%s"}}' "$1$GREETING$(echo "$KUBERNETES_EXEC_INFO" | grep -c client.authentication.k8s.io/v1)"
`
	write(t, filepath.Join(dir, "login"), login)

	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Setenv("KUBECONFIG", filepath.Join(dir, "missing")+":"+file)
	one, err := Options{}.cluster()
	if err != nil {
		t.Fatal(err)
	}
	if one.server != "https://host:6443" || string(one.ca) != "cert" || one.tokenFile != filepath.Join(dir, "t") || one.namespace != "default" {
		t.Errorf("the current context: %+v", one)
	}
	two, err := Options{Kubeconfig: file, Context: "two"}.cluster()
	if err != nil {
		t.Fatal(err)
	}
	if two.namespace != "jobs" {
		t.Errorf("the namespace is %q", two.namespace)
	}
	if two, err = two.login(t.Context()); err != nil || two.token != "hello!1" {
		t.Errorf("the plugin gave %q, %v", two.token, err)
	}
	for _, o := range []Options{{Context: "broken"}, {Context: "three"}, {Kubeconfig: dir}, {Kubeconfig: filepath.Join(dir, "login")}} {
		if _, err := New(o); !errors.Is(err, backend.ErrInvalid) {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

// TestPluginFails checks that a message has the reason from standard error, and no secret from standard output.
func TestPluginFails(t *testing.T) {
	long := strings.Repeat("x", 1000)
	for script, want := range map[string]string{
		"echo first >&2; echo 'log in again' >&2; exit 3":                  "exit status 3: log in again",
		"echo 'log in again' >&2":                                          "unexpected EOF: log in again",
		`printf 'log in\033[31m again\n\n' >&2; exit 3`:                    `exit status 3: log in\x1b[31m again`,
		"echo '{\"x\": \"s3cret-token\"}'; echo 's3cret-token is old' >&2": "unexpected EOF: *** is old",
		"echo s3cret-token; exit 3":                                        "exit status 3",
		"echo " + long + " >&2; exit 3":                                    "exit status 3: " + long[:longestReason],
	} {
		_, err := cluster{plugin: &plugin{Command: "sh", Args: []string{"-c", script}}}.login(t.Context())
		if want = "sh, which the kubeconfig names, printed no credentials: " + want; err == nil || err.Error() != want {
			t.Errorf("%.80s: %v, want %s", script, err, want)
		}
	}
}

// TestKubeconfigFields checks the fields for which an API server in a test has no use.
func TestKubeconfigFields(t *testing.T) {
	parse := func(cluster, user string) (*cluster, error) {
		const config = `{"contexts": [{}], "clusters": [{"cluster": {"server": "https://host", %s}}], "users": [{"user": {%s}}]}`
		k, err := parseKubeconfig(fmt.Sprintf(config, cmp.Or(cluster, `"proxy-url": ""`), user), "")
		if err != nil {
			t.Fatal(err)
		}
		return k.cluster("")
	}
	c, err := parse("", `"username": "u", "password": "p", "exec": {"command": "false"}`)
	if err != nil || c.header.Get("Authorization") != "Basic dTpw" || c.plugin != nil {
		t.Errorf("with a password: %+v, %v", c, err)
	}

	c, err = parse(`"tls-server-name": "name", "proxy-url": "http://proxy",
		"extensions": [{"name": "client.authentication.k8s.io/exec", "extension": {"a": "b"}}]`,
		`"exec": {"provideClusterInfo": true,
			"command": "sh", "args": ["-c", "echo \"${KUBERNETES_EXEC_INFO#*data}\" >&2"]}`)
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.login(t.Context())
	for _, want := range []string{`"tls-server-name":"name"`, `"proxy-url":"http://proxy"`, `"config":{"a":"b"}`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the plugin does not get %s: %v", want, err)
		}
	}

	for _, fields := range [][2]string{
		{`"proxy-url": "ftp://u:s3cret@host"`, ""},
		{`"proxy-url": "http://u:s3cret@%"`, ""},
		{"", `"auth-provider": {"name": "oidc"}`},
	} {
		if _, err := parse(fields[0], fields[1]); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// recentServer returns a Backend that need not ask for the version of its server.
func recentServer() *Backend {
	b := &Backend{}
	b.version.Store(&serverVersion{"v1.34.0"})
	return b
}

// TestOver checks when a request may take a lock whose holder does not answer.
func TestOver(t *testing.T) {
	b := recentServer()
	now := time.Now()
	b.clock.Observe(now.UTC().Format(http.TimeFormat), now)
	changed := func(ago time.Duration, s spec) lease {
		l := lease{Spec: s}
		l.Metadata.Managed = []struct{ Time time.Time }{{now.Add(-ago)}, {now.Add(-time.Hour)}}
		return l
	}
	held := spec{Holder: "x", Seconds: 30, Renewed: "2001-01-01T00:00:00.000000Z"} // a wrong clock
	for what, tt := range map[string]struct {
		lease   lease
		watched time.Duration
		over    bool
	}{
		"free":                          {changed(0, spec{}), 0, true},
		"held":                          {changed(0, held), 0, false},
		"unchanged for a little longer": {changed(35*time.Second, held), 0, false},
		"unchanged for much longer":     {changed(2*time.Minute, held), 0, true},
		"without times of the server":   {lease{Spec: held}, 0, false},
		"watched":                       {changed(0, held), 29 * time.Second, false},
		"watched for its length":        {changed(0, held), 30 * time.Second, true},
		"no length":                     {changed(0, spec{Holder: "x"}), 14 * time.Second, false},
	} {
		c := &acquisition{b: b}
		look := func() {
			s, err := b.read(t.Context(), &tt.lease, "j")
			if err != nil {
				t.Fatal(err)
			}
			c.look(s.lease)
		}
		look()
		c.since = c.since.Add(-tt.watched)
		tt.lease.Metadata.Version = "2" // another label
		look()
		if c.over() != tt.over {
			t.Errorf("%s: over is %v", what, c.over())
		}
	}
}

// TestExtend checks that client-go, which ignores fractions of a second, sees enough renewals.
func TestExtend(t *testing.T) {
	s := &state{now: 10e6}
	s.Spec.Renewed = s.time()
	for _, tt := range []struct {
		now     record.Time
		renewed string
	}{
		{10_300_000, "1970-01-01T00:00:11.000000Z"}, // client-go would not see 10.3
		{12_100_000, "1970-01-01T00:00:12.100000Z"},
		{9_000_000, "1970-01-01T00:00:13.100000Z"}, // the clock was set back
		{13_200_000, "1970-01-01T00:00:14.100000Z"},
	} {
		s.now = tt.now
		if ttl := s.extend(time.Second); ttl != time.Second || s.Spec.Seconds != 2 || s.Spec.Renewed != tt.renewed {
			t.Errorf("at %d µs: a lease of %v and %d s, renewed at %s, want %s", tt.now, ttl, s.Spec.Seconds, s.Spec.Renewed, tt.renewed)
		}
	}
}

// FuzzLease takes locks whose Lease anybody may have written.
func FuzzLease(f *testing.F) {
	f.Add(`{"spec": {"holderIdentity": "h_t", "leaseDurationSeconds": -1, "leaseTransitions": 2147483647}}`, `{"name": "j", "holders": [{"token": "t", "expires": 1}]}`)
	f.Add(`{"metadata": {"managedFields": [{"time": "2026-01-01T00:00:00Z"}]}, "spec": {"renewTime": "x"}}`, `{"name": "j", "queue": [{}]}`)
	f.Fuzz(func(t *testing.T, object, note string) {
		var l lease
		if json.Unmarshal([]byte(object), &l) != nil {
			return
		}
		l.Metadata.Annotations = map[string]string{annotation: note}
		s, err := recentServer().read(t.Context(), &l, "j")
		if err != nil {
			return
		}
		s.status()
		req := backendtest.Request("j", backendtest.Exclusive)
		if err := s.take(req); err != nil {
			return
		}
		h := &hold{ttl: req.TTL, grant: backend.Grant{Token: req.Token}}
		if ttl, err := h.extend(s); err != nil || ttl < req.TTL || s.length() < ttl+spare || s.Spec.Transitions < 0 {
			t.Errorf("a lease of %v, %v: %+v", ttl, err, s.Spec)
		}
	})
}
