// Package k8stest starts real API servers of Kubernetes for tests. Each has an etcd for its data. All of it ends with
// the test.
package k8stest

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration/goserver"
)

// The tokens of the users. Admin may do everything, and Nobody may do nothing.
const (
	Admin  = "s3cret-admin"
	Nobody = "s3cret-nobody"
)

// Server is an API server on a loopback port.
type Server struct {
	*daemon.Daemon // the process that was started last

	t      testing.TB
	port   int // of the API server. The next two belong to etcd
	dir    string
	args   []string
	client *http.Client

	writing sync.Mutex
}

// Start starts a server with an etcd, and returns when it answers.
func Start(t testing.TB) *Server {
	t.Helper()
	s := &Server{t: t, port: daemon.FreePort(t, 1, 2), dir: daemon.Dir(t)}
	etcd := "http://" + s.addr(1)
	program, args := daemon.WithoutVariables("ETCD_", daemon.Find(t, "etcd", "make test BACKEND=etcd"), "--data-dir="+s.file("etcd"), "--unsafe-no-fsync",
		"--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls=http://"+s.addr(2),
		"--initial-advertise-peer-urls=http://"+s.addr(2), "--initial-cluster=default=http://"+s.addr(2))
	daemon.Start(t, s.file("etcd.log"), program, args...)
	daemon.Certificate(t, s.file("cert"), s.file("key"))
	s.Tokens(Admin)
	s.args = []string{
		"--etcd-servers=" + etcd, "--bind-address=127.0.0.1", "--secure-port=" + strconv.Itoa(s.port),
		"--tls-cert-file=" + s.file("cert"), "--tls-private-key-file=" + s.file("key"), "--client-ca-file=" + s.file("cert"),
		"--token-auth-file=" + s.file("tokens"), "--authorization-mode=RBAC",
		"--service-account-issuer=https://localhost", "--service-account-signing-key-file=" + s.file("key"), "--service-account-key-file=" + s.file("cert"),
		"--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none", "--enable-priority-and-fairness=false",
		"--disable-admission-plugins=ServiceAccount,MutatingAdmissionWebhook,ValidatingAdmissionWebhook",
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.CA()))
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	s.launch()
	return s
}

// Tokens sets the token of the administrator. It has an effect after a Restart.
func (s *Server) Tokens(admin string) {
	s.write("tokens", fmt.Sprintf("%s,admin,1,system:masters\n%s,nobody,2\n", admin, Nobody))
}

// launch starts the process, and waits until it is ready.
func (s *Server) launch() {
	s.t.Helper()
	s.Daemon = daemon.Start(s.t, s.file("log"), Program(s.t), s.args...)
	backendtest.AwaitServer(s.t, "kube-apiserver", s.Daemon, func() bool {
		status, _ := s.do(http.MethodGet, "/readyz", nil)
		return status == http.StatusOK
	})
}

// Restart kills the server if it lives, and starts it with the same port and data.
func (s *Server) Restart(...string) {
	s.t.Helper()
	s.Kill()
	s.launch()
}

// Addr returns host:port.
func (s *Server) Addr() string { return s.addr(0) }

func (s *Server) addr(distance int) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port+distance))
}

func (s *Server) file(name string) string { return filepath.Join(s.dir, name) }

func (s *Server) read(name string) string {
	s.t.Helper()
	text, err := os.ReadFile(s.file(name))
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

// CA returns the certificate of the server, which is its own authority.
func (s *Server) CA() string { return s.read("cert") }

// write writes a file once: other processes may be reading it already.
func (s *Server) write(name, text string) {
	s.t.Helper()
	s.writing.Lock()
	defer s.writing.Unlock()
	if old, err := os.ReadFile(s.file(name)); err == nil && string(old) == text {
		return
	}
	if err := os.WriteFile(s.file(name), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// do sends a request as the administrator. It returns the status, or 0 without an answer. The body is YAML, or anything
// that has a form in JSON.
func (s *Server) do(method, path string, body any) (status int, answer []byte) {
	s.t.Helper()
	text, isYAML := body.(string)
	if !isYAML && body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			s.t.Fatal(err)
		}
		text = string(encoded)
	}
	req, err := http.NewRequest(method, "https://"+s.Addr()+path, strings.NewReader(text))
	if err != nil {
		s.t.Fatal(err)
	}
	token, _, _ := strings.Cut(s.read("tokens"), ",")
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	switch {
	case isYAML:
		req.Header.Set("Content-Type", "application/yaml")
	case method == http.MethodPatch:
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return 0, nil
	}
	defer resp.Body.Close()
	answer, _ = io.ReadAll(resp.Body)
	return resp.StatusCode, answer
}

// Do sends a request as the administrator, which must succeed, and returns the answer.
func (s *Server) Do(method, path string, body any) []byte {
	s.t.Helper()
	status, answer := s.do(method, path, body)
	if status < 200 || status > 299 {
		s.t.Fatalf("%s %s: status %d: %s", method, path, status, answer)
	}
	return answer
}

// Token returns a new token of a service account.
func (s *Server) Token(namespace, account string) string {
	s.t.Helper()
	var answer struct{ Status struct{ Token string } }
	text := s.Do(http.MethodPost, "/api/v1/namespaces/"+namespace+"/serviceaccounts/"+account+"/token", map[string]any{"spec": map[string]any{}})
	if err := json.Unmarshal(text, &answer); err != nil {
		s.t.Fatal(err)
	}
	return answer.Status.Token
}

// Kubeconfig writes a kubeconfig for a user of the server, who reaches it at addr. It returns the path.
func (s *Server) Kubeconfig(addr, token string) string {
	s.t.Helper()
	name := fmt.Sprintf("kubeconfig-%.4x", sha256.Sum256([]byte(addr+token)))
	s.write(name, fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
contexts:
- name: test
  context:
    cluster: test
    user: test
clusters:
- name: test
  cluster:
    server: https://%s
    certificate-authority: cert
users:
- name: test
  user:
    token: %s
`, addr, token))
	return s.file(name)
}

// URL creates a namespace, and returns the URL of its locks.
func (s *Server) URL(namespace string) string {
	s.t.Helper()
	s.Do(http.MethodPost, "/api/v1/namespaces", map[string]any{"metadata": map[string]string{"name": namespace}})
	return "k8s:///" + namespace + "?kubeconfig=" + s.Kubeconfig(s.Addr(), Admin)
}

// Program returns the path of kube-apiserver, which must be in PATH.
func Program(t testing.TB) string {
	t.Helper()
	return daemon.Find(t, "kube-apiserver", "tools/with-server kubernetes-1.34 COMMAND")
}

// Elector builds the program that takes a lock with client-go, and returns its path.
func Elector(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "elector")
	if err := goserver.Build(path, "../peers/elector", "."); err != nil {
		t.Fatal(err)
	}
	return path
}
