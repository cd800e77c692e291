package zktest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/relay"
)

// Ensemble is several servers that elect a leader.
type Ensemble struct {
	Servers []*Server
	links   map[link]*relay.Relay
}

// link is the way that one server, as a follower, takes to another.
type link struct{ from, to *Server }

// patientFollowers spreads a follower's five attempts to reach a new leader over 3 s. The default of 0.4 s is too short for a
// busy machine. If the only follower gives up, the whole ensemble is down for initLimit ticks.
const patientFollowers = "-Dzookeeper.leaderConnectDelayDuringRetryMs=750"

// StartEnsemble starts n servers and returns when all serve clients. Settings are those
// of Start, for each.
func StartEnsemble(t testing.TB, n int, settings ...string) *Ensemble {
	t.Helper()
	return startEnsemble(t, n, false, settings)
}

// StartCuttable starts n servers that reach each other through relays, so that one can be
// cut off from the leader while clients reach it.
func StartCuttable(t testing.TB, n int, settings ...string) *Ensemble {
	t.Helper()
	return startEnsemble(t, n, true, settings)
}

func startEnsemble(t testing.TB, n int, cuttable bool, settings []string) *Ensemble {
	t.Helper()
	starting.Lock()
	defer starting.Unlock()
	e := &Ensemble{links: map[link]*relay.Relay{}}
	quorum, election := map[*Server]int{}, map[*Server]int{}
	for range n {
		s := &Server{t: t, Port: daemon.FreePort(t), Dir: daemon.DirInMemory(t)}
		quorum[s], election[s] = daemon.FreePort(t), daemon.FreePort(t)
		e.Servers = append(e.Servers, s)
	}
	for i, s := range e.Servers {
		s.settings = append([]string{sharedClasses(t), "initLimit=50", "syncLimit=5", patientFollowers}, settings...)
		for j, o := range e.Servers {
			addr := fmt.Sprintf("127.0.0.1:%d", quorum[o])
			if s != o && cuttable {
				r := relay.New(t, addr)
				r.AwaitServer() // a follower may connect before the leader listens, and would start another election
				e.links[link{s, o}] = r
				addr = r.Addr()
			}
			s.settings = append(s.settings, fmt.Sprintf("server.%d=%s:%d", j+1, addr, election[o]))
		}
		s.write("myid", fmt.Sprintln(i+1))
		s.run()
	}
	for _, s := range e.Servers {
		if err := s.await(); err != nil {
			t.Fatalf("%v\n%s", err, filepath.Join(s.Dir, "log"))
		}
	}
	return e
}

// URL is zk:// with all servers.
func (e *Ensemble) URL() string {
	var addrs []string
	for _, s := range e.Servers {
		addrs = append(addrs, s.Addr())
	}
	return "zk://" + strings.Join(addrs, ",")
}

// Leader waits for a leader and returns it.
func (e *Ensemble) Leader(t testing.TB) *Server {
	t.Helper()
	var leader *Server
	backendtest.Eventually(t, "a leader", func() bool {
		for _, s := range e.Servers {
			if s.Mode() == "leader" {
				leader = s
			}
		}
		return leader != nil
	})
	return leader
}

// Follower returns one that is not the leader.
func (e *Ensemble) Follower(t testing.TB) *Server {
	t.Helper()
	leader := e.Leader(t)
	for _, s := range e.Servers {
		if s != leader {
			return s
		}
	}
	t.Fatal("no follower")
	panic("unreachable")
}

// Cut lets nothing pass between a follower and the leader, whose connection stays open.
func (e *Ensemble) Cut(follower, leader *Server) { e.links[link{follower, leader}].Hole() }

// Mend undoes Cut.
func (e *Ensemble) Mend(follower, leader *Server) { e.links[link{follower, leader}].Pass() }

// TLSServer is a server that speaks TLS on a port of its own, and wants a certificate
// from clients there.
type TLSServer struct {
	*Server
	SecurePort    int
	CA, Cert, Key string // files: the authority's certificate, and a client's own two
}

// StartTLS starts such a server, whose certificate is for localhost and 127.0.0.1.
func StartTLS(t testing.TB) *TLSServer {
	t.Helper()
	dir := daemon.Dir(t)
	file := func(name string) string { return filepath.Join(dir, name) }
	s := &TLSServer{SecurePort: daemon.FreePort(t), CA: file("ca.pem"), Cert: file("client.pem"), Key: file("client-key.pem")}
	ca := newCertificate(t, "test authority", nil)
	ca.write(t, s.CA, "")
	newCertificate(t, "server", ca).write(t, file("server.pem"), file("server.pem"))
	newCertificate(t, "client", ca).write(t, s.Cert, s.Key)
	s.Server = Start(t, "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
		fmt.Sprintf("secureClientPort=%d", s.SecurePort), "secureClientPortAddress=127.0.0.1",
		"ssl.keyStore.type=PEM", "ssl.keyStore.location="+file("server.pem"),
		"ssl.trustStore.type=PEM", "ssl.trustStore.location="+s.CA, "ssl.clientAuth=need")
	return s
}

// URL is zks://host:port with what a client needs.
func (s *TLSServer) URL(path string) string {
	return fmt.Sprintf("zks://localhost:%d%s?ca=%s&cert=%s&key=%s", s.SecurePort, path, s.CA, s.Cert, s.Key)
}

type certificate struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// newCertificate makes a certificate that the authority signs; without one it is one.
func newCertificate(t testing.TB, name string, authority *certificate) *certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), BasicConstraintsValid: true,
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	parent := authority
	if authority == nil {
		template.IsCA, template.KeyUsage = true, x509.KeyUsageCertSign
		parent = &certificate{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent.cert, &key.PublicKey, parent.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &certificate{cert, key}
}

// write writes the key and the certificate, which may share a file; without a name the
// key is not written.
func (c *certificate) write(t testing.TB, certFile, keyFile string) {
	t.Helper()
	if keyFile != "" {
		der, err := x509.MarshalPKCS8PrivateKey(c.key)
		if err != nil {
			t.Fatal(err)
		}
		appendPEM(t, keyFile, "PRIVATE KEY", der)
	}
	appendPEM(t, certFile, "CERTIFICATE", c.cert.Raw)
}

func appendPEM(t testing.TB, file, kind string, der []byte) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := pem.Encode(f, &pem.Block{Type: kind, Bytes: der}); err != nil {
		t.Fatal(err)
	}
}
