//go:build testall

package services_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/s3test"
	"github.com/dlock/dlock/testkit/tairtest"
	"github.com/dlock/dlock/testkit/zktest"
)

// The passwords are UUIDs, since Consul accepts no other tokens.
var oldPassword, newPassword = uuid.NewString(), uuid.NewString()

// secured is a service that accepts oldPassword until changePassword is called, and then only newPassword.
type secured struct {
	form           string // of its URL, with $PASSWORD, $HOSTS and $PATH. The locks are below the path 1
	addrs          []string
	changePassword func()
}

func (s secured) url(password string, addrs []string, path string) string {
	return strings.NewReplacer("$PASSWORD", password, "$HOSTS", strings.Join(addrs, ","), "$PATH", path).Replace(s.form)
}

// Kubernetes takes its credentials from a kubeconfig, see kubernetes.TestNewCredentialsComeFromTheSameContext.
var securedServices = map[string]func(*testing.T) secured{
	"consul":   securedConsul,
	"etcd":     securedEtcd,
	"mysql":    securedMySQL,
	"postgres": securedPostgres,
	"redis":    func(t *testing.T) secured { return securedRedis(t, "redis", 1) },
	"redlock":  func(t *testing.T) secured { return securedRedis(t, "redlock", 3) },
	"s3":       securedS3,
	"tair":     securedTair,
	"zk":       securedZooKeeper,
}

// The file with the URL gets a new password, and also names other servers and another path.
func TestNewCredentialsMoveNoLock(t *testing.T) {
	for name, start := range securedServices {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			first, firstAddrs := relays(t, s.addrs)
			second, secondAddrs := relays(t, s.addrs)
			url := s.url(oldPassword, firstAddrs, "1")
			var warned atomic.Bool
			discard := func(string) {}
			b, err := services.Find(url)(url, backend.Settings{
				Reread: func() (string, error) { return s.url(newPassword, secondAddrs, "2"), nil },
				Warn: func(msg string) {
					if strings.Contains(msg, "this process stays at") {
						warned.Store(true)
					}
				},
				Alert: discard, Note: discard, Detail: discard,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer b.Close()
			h := backendtest.MustAcquire(t, b, lasting("j"))

			s.changePassword()
			for _, r := range first {
				r.Cut()
			}
			backendtest.Eventually(t, "a renewal with the new password", func() bool {
				_, err := h.Renew(t.Context())
				if errors.Is(err, backend.ErrLost) {
					t.Fatalf("renew: %v", err)
				}
				return err == nil && warned.Load()
			})
			later := backendtest.MustAcquire(t, b, lasting("k"))
			other := mustOpen(t, s.url(newPassword, s.addrs, "1"))
			backendtest.MustBeBusy(t, other, lasting("j"))
			backendtest.MustBeBusy(t, other, lasting("k"))
			backendtest.MustRelease(t, later)
			backendtest.MustRelease(t, h)
			for _, r := range second {
				if r.Requests() > 0 {
					t.Errorf("%d requests went to a server of the new URL", r.Requests())
				}
			}
		})
	}
}

// relays puts a relay in front of each server.
func relays(t *testing.T, servers []string) (list []*relay.Relay, addrs []string) {
	for _, server := range servers {
		r := relay.New(t, server)
		list = append(list, r)
		addrs = append(addrs, r.Addr())
	}
	return list, addrs
}

// lasting returns a patient request whose lease outlasts the test.
func lasting(name string) backend.Request {
	req := backendtest.Request(name, backendtest.Exclusive)
	req.TTL = time.Hour
	req.Outage = backendtest.Patience
	return req
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func securedConsul(t *testing.T) secured {
	server := consultest.StartSecured(t, uuid.NewString())
	acl := server.Client().ACL()
	create := func(secret string) *api.ACLToken {
		token, _, err := acl.TokenCreate(&api.ACLToken{SecretID: secret, Policies: []*api.ACLLink{{Name: "global-management"}}}, nil)
		must(t, err)
		return token
	}
	old := create(oldPassword)
	return secured{"consul://:$PASSWORD@$HOSTS/$PATH", []string{server.Addr()}, func() {
		create(newPassword)
		_, err := acl.TokenDelete(old.AccessorID, nil)
		must(t, err)
	}}
}

func securedEtcd(t *testing.T) secured {
	server := etcdtest.Start(t)
	server.Secure(oldPassword, "1")
	return secured{"etcd://dlock:$PASSWORD@$HOSTS/$PATH", []string{server.Addr()}, func() {
		c := server.Ctl("--user", "root:"+oldPassword, "--dial-timeout=1m", "--command-timeout=1m", "user", "passwd", "--interactive=false", "dlock")
		c.Stdin = strings.NewReader(newPassword + "\n")
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}}
}

func securedMySQL(t *testing.T) secured {
	server := mysqltest.Start(t)
	server.Database("d1")
	server.Do("CREATE USER job@'%' IDENTIFIED BY '"+oldPassword+"'", "GRANT SELECT, INSERT, UPDATE, CREATE ON d1.* TO job@'%'")
	return secured{"mysql://job:$PASSWORD@$HOSTS/d$PATH", []string{server.Addr()}, func() {
		server.Do("ALTER USER job@'%' IDENTIFIED BY '" + newPassword + "'")
	}}
}

func securedPostgres(t *testing.T) secured {
	server := postgrestest.Start(t)
	server.Do("CREATE ROLE job LOGIN PASSWORD '"+oldPassword+"'", "CREATE DATABASE d1 OWNER job")
	return secured{"postgres://job:$PASSWORD@$HOSTS/d$PATH", []string{server.Addr()}, func() {
		server.Do("ALTER ROLE job PASSWORD '" + newPassword + "'")
	}}
}

func securedRedis(t *testing.T, scheme string, n int) secured {
	var servers []*redistest.Server
	var addrs []string
	for range n {
		server := redistest.Start(t)
		servers = append(servers, server)
		addrs = append(addrs, server.Addr())
	}
	return secured{scheme + "://job:$PASSWORD@$HOSTS/$PATH", addrs, addRedisUser(t, servers...)}
}

func securedTair(t *testing.T) secured {
	fake := tairtest.Start(t)
	return secured{"tair://job:$PASSWORD@$HOSTS/$PATH", []string{fake.Addr()}, addRedisUser(t, fake.Server)}
}

func addRedisUser(t *testing.T, servers ...*redistest.Server) (changePassword func()) {
	set := func(password string) {
		for _, s := range servers {
			redistest.Do(t, s.Client(), "acl", "setuser", "job", "on", "resetpass", ">"+password, "allkeys", "allchannels", "allcommands")
		}
	}
	set(oldPassword)
	return func() { set(newPassword) }
}

func securedS3(t *testing.T) secured {
	server := s3test.Start(t)
	server.ChangeSecret(oldPassword)
	form := strings.NewReplacer(oldPassword, "$PASSWORD", server.Addr(), "$HOSTS").Replace(server.URL("$PATH"))
	return secured{form, []string{server.Addr()}, func() { server.ChangeSecret(newPassword) }}
}

func securedZooKeeper(t *testing.T) secured {
	server := zktest.Start(t)
	admin := server.Client()
	must(t, admin.AddAuth("digest", []byte("job:"+oldPassword)))
	var handOver func(node string)
	handOver = func(node string) {
		children, _, err := admin.Children(node)
		must(t, err)
		for _, child := range children {
			handOver(node + "/" + child)
		}
		_, err = admin.SetACL(node, zk.DigestACL(zk.PermAll, "job", newPassword), -1)
		must(t, err)
	}
	return secured{"zk://job:$PASSWORD@$HOSTS/$PATH", []string{server.Addr()}, func() { handOver("/1") }}
}
