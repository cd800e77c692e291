// Package etcdtest starts real etcd servers for tests, alone or as a cluster. All of them end with the test.
package etcdtest

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
)

const install = "make test BACKEND=etcd"

// Server is one etcd server on loopback ports.
type Server struct {
	*daemon.Daemon // the one that was started last

	CA string // file with the certificate, or empty without TLS

	t    testing.TB
	port int
	dir  string
	args []string
}

// Start starts a server and returns when it works. It keeps its data over a Restart. Its leases may be as short as a
// second.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	return start(t, "", args)
}

// StartTLS starts a server that clients reach with TLS only.
func StartTLS(t testing.TB) *Server {
	t.Helper()
	dir := daemon.Dir(t)
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	daemon.Certificate(t, cert, key)
	return start(t, cert, []string{"--cert-file", cert, "--key-file", key})
}

func start(t testing.TB, ca string, args []string) *Server {
	t.Helper()
	for range 10 {
		s := prepare(t, ca, args)
		s.launch()
		if err := s.await(); err == nil {
			return s
		} else if !strings.Contains(err.Error(), "address already in use") {
			t.Fatal(err)
		}
	}
	t.Fatal("etcd: each port was taken before it could be used")
	panic("unreachable")
}

// Cluster starts three servers and returns when they work.
func Cluster(t testing.TB) []*Server {
	t.Helper()
	var servers []*Server
	var members []string
	for range 3 {
		s := prepare(t, "", nil)
		servers, members = append(servers, s), append(members, s.name()+"="+s.peerURL())
	}
	for _, s := range servers {
		s.args = append(s.args, "--initial-cluster", strings.Join(members, ","))
		s.launch()
	}
	for _, s := range servers {
		if err := s.await(); err != nil {
			t.Fatal(err)
		}
	}
	return servers
}

func prepare(t testing.TB, ca string, args []string) *Server {
	s := &Server{CA: ca, t: t, port: daemon.FreePort(t, 1), dir: daemon.Dir(t)}
	s.args = append([]string{
		"--name", s.name(), "--data-dir", filepath.Join(s.dir, "data"), "--logger", "zap", "--log-level", "error", "--unsafe-no-fsync", "--bcrypt-cost", "4",
		"--heartbeat-interval", "50", "--election-timeout", "500",
		"--listen-client-urls", s.clientURL(), "--advertise-client-urls", s.clientURL(),
		"--listen-peer-urls", s.peerURL(), "--initial-advertise-peer-urls", s.peerURL(), "--initial-cluster", s.name() + "=" + s.peerURL(),
	}, args...)
	return s
}

func (s *Server) name() string    { return fmt.Sprint("s", s.port) }
func (s *Server) peerURL() string { return fmt.Sprint("http://127.0.0.1:", s.port+1) }

// Addr returns host:port.
func (s *Server) Addr() string { return fmt.Sprint("127.0.0.1:", s.port) }

// URL returns etcd://host:port, or etcds://host:port.
func (s *Server) URL() string { return strings.Replace(s.clientURL(), "http", "etcd", 1) }

func (s *Server) clientURL() string {
	if s.CA != "" {
		return "https://" + s.Addr()
	}
	return "http://" + s.Addr()
}

func (s *Server) launch() {
	program, args := daemon.WithoutVariables("ETCD_", daemon.Find(s.t, "etcd", install), s.args...)
	s.Daemon = daemon.Start(s.t, filepath.Join(s.dir, "log"), program, args...)
}

// await waits until the server has a leader and answers.
func (s *Server) await() error {
	for deadline := time.Now().Add(backendtest.Patience); ; time.Sleep(10 * time.Millisecond) {
		if resp, err := client.Get(s.clientURL() + "/health"); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-s.Exited():
			return errors.New("etcd ended: " + s.Log())
		default:
		}
		if time.Now().After(deadline) {
			return errors.New("etcd does not work: " + s.Log())
		}
	}
}

// Restart kills the server if it lives, and starts it with the same ports and data, and with more arguments.
func (s *Server) Restart(args ...string) {
	s.t.Helper()
	s.Kill()
	s.args = append(s.args, args...)
	s.launch()
	if err := s.await(); err != nil {
		s.t.Fatal(err)
	}
}

// client trusts every certificate.
var client = http.Client{
	Timeout:   backendtest.Patience,
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
}

// Post sends a request to the JSON interface, which must succeed, and returns the answer.
func (s *Server) Post(path string, in any) string {
	s.t.Helper()
	body, err := json.Marshal(in)
	if err != nil {
		s.t.Fatal(err)
	}
	resp, err := client.Post(s.clientURL()+"/v3/"+path, "application/json", bytes.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		s.t.Fatalf("%s: %s, %v: %s", path, resp.Status, err, answer)
	}
	return string(answer)
}

// Secure makes the server refuse all users except root, and the user dlock for keys with this prefix. Both have the same password.
func (s *Server) Secure(password, prefix string) {
	s.t.Helper()
	s.Post("auth/role/add", map[string]string{"name": "locks"})
	s.Post("auth/role/grant", map[string]any{"name": "locks", "perm": map[string]any{
		"permType": "READWRITE", "key": []byte(prefix), "range_end": []byte(prefix + "\xff"),
	}})
	s.Post("auth/role/add", map[string]string{"name": "root"})
	for user, role := range map[string]string{"root": "root", "dlock": "locks"} {
		s.Post("auth/user/add", map[string]string{"name": user, "password": password})
		s.Post("auth/user/grant", map[string]string{"user": user, "role": role})
	}
	s.Post("auth/enable", struct{}{})
}

// Ctl returns a command line of etcdctl.
func (s *Server) Ctl(args ...string) *exec.Cmd {
	s.t.Helper()
	c := exec.Command(daemon.Find(s.t, "etcdctl", install), append([]string{"--endpoints", s.Addr()}, args...)...)
	isUsers := func(variable string) bool { return strings.HasPrefix(variable, "ETCDCTL_") }
	c.Env = append(slices.DeleteFunc(os.Environ(), isUsers), "ETCDCTL_API=3")
	return c
}

// Wipe kills the server, and starts it with the same ports and without its data.
func (s *Server) Wipe() {
	s.t.Helper()
	s.Kill()
	if err := os.RemoveAll(filepath.Join(s.dir, "data")); err != nil {
		s.t.Fatal(err)
	}
	s.Restart()
}

// BackUp restarts the server to copy its files. restore restarts it with those.
func (s *Server) BackUp() (restore func()) {
	s.t.Helper()
	data, saved := filepath.Join(s.dir, "data"), filepath.Join(s.dir, "saved")
	s.Kill()
	if err := os.CopyFS(saved, os.DirFS(data)); err != nil {
		s.t.Fatal(err)
	}
	s.Restart()
	return func() {
		s.Kill()
		if err := errors.Join(os.RemoveAll(data), os.Rename(saved, data)); err != nil {
			s.t.Fatal(err)
		}
		s.Restart()
	}
}
