//go:build testall

package torture_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/s3test"
	"github.com/dlock/dlock/testkit/tairtest"
	"github.com/dlock/dlock/testkit/zktest"
	"github.com/dlock/dlock/testscripts/torture"
)

// server is one server of a service.
type server interface {
	torture.Server
	Addr() string
}

// behindRelays completes a service whose ways lead through relays to one server. wipe removes all its locks.
func behindRelays(t *testing.T, s torture.Service, server server, wipe func() error) (torture.Service, []torture.Fault) {
	s.Leases, s.Server = true, server
	for range 3 {
		l := relay.New(t, server.Addr())
		s.Relays = append(s.Relays, l)
		s.Ways = append(s.Ways, strings.Replace(s.URL, server.Addr(), l.Addr(), 1))
	}
	if s.Leftovers == nil {
		s.Leftovers = func() []string { return sweep(s.Open(s.URL)) }
	}
	wiped := torture.WipeFault(func() {
		if err := wipe(); err != nil {
			t.Errorf("wiping: %v", err)
		}
	})
	return s, append(slices.Concat(torture.ProcessFaults(), torture.NetworkFaults(), torture.ServerFaults()), wiped)
}

// tairService is a Redis server behind an imitation of Tair's commands.
func tairService(t *testing.T) (torture.Service, []torture.Fault) {
	server := tairtest.Start(t, "--appendonly", "yes", "--appendfsync", "always")
	return behindRelays(t, torture.Service{Name: "tair", URL: "tair://" + server.Addr(), Open: openService, ExclusiveOnly: true}, server, func() error {
		client := goredis.NewClient(&goredis.Options{Addr: server.Addr(), Protocol: 2, DisableIdentity: true})
		defer client.Close()
		return client.FlushAll(t.Context()).Err()
	})
}

func zooKeeperService(t *testing.T) (torture.Service, []torture.Fault) {
	server := zktest.Start(t)
	s := torture.Service{Name: "zookeeper", URL: server.URL() + "/x", Open: openService}
	client := server.Client()
	s.Leftovers = func() []string {
		left := sweep(s.Open(s.URL))
		nodes, _, err := client.Children("/x/t")
		if err != nil {
			left = append(left, err.Error())
		}
		return append(left, nodes...)
	}
	return behindRelays(t, s, server, func() error {
		zktest.DeleteTree(t, client, "/x")
		return nil
	})
}

func etcdService(t *testing.T) (torture.Service, []torture.Fault) {
	server := etcdtest.Start(t)
	return behindRelays(t, torture.Service{Name: "etcd", URL: server.URL() + "/x", Open: openService}, server, func() error {
		return server.Ctl("del", "--prefix", "").Run()
	})
}

func s3Service(t *testing.T) (torture.Service, []torture.Fault) {
	server := s3test.Start(t)
	return behindRelays(t, torture.Service{Name: "s3", URL: server.URL("x"), Open: openService}, server, func() error {
		return os.Rename(server.File("x"), filepath.Join(t.TempDir(), "wiped"))
	})
}

// etcdClusterService has three servers. One after another is killed, or hangs for a while.
func etcdClusterService(t *testing.T) (torture.Service, []torture.Fault) {
	servers := etcdtest.Cluster(t)
	var hosts []string
	for _, s := range servers {
		hosts = append(hosts, s.Addr())
	}
	address := "etcd://" + strings.Join(hosts, ",") + "/x"
	s := torture.Service{Name: "etcd-cluster", URL: address, Ways: []string{address}, Open: openService, Leases: true}
	s.Leftovers = func() []string { return sweep(s.Open(s.URL)) }
	var one sync.Mutex
	fault := func(name string, begin, end func(*etcdtest.Server)) torture.Fault {
		return torture.OwnFault(name, 6*time.Second, func() bool {
			one.Lock()
			defer one.Unlock()
			server := servers[rand.IntN(len(servers))]
			begin(server)
			time.Sleep(rand.N(5 * time.Second))
			end(server)
			return true
		})
	}
	return s, append(torture.ProcessFaults(),
		fault("kill member", func(s *etcdtest.Server) { s.Kill() }, func(s *etcdtest.Server) { s.Restart() }),
		fault("stop member", func(s *etcdtest.Server) { s.Stop() }, func(s *etcdtest.Server) { s.Cont() }))
}

func mysqlService(mode string) func(*testing.T) (torture.Service, []torture.Fault) {
	return func(t *testing.T) (torture.Service, []torture.Fault) {
		server := mysqltest.Start(t)
		server.Database("torture")
		name := "mysql-" + mode
		return behindRelays(t, torture.Service{Name: name, URL: server.URL("torture") + "?mode=" + mode, Open: openService}, server, func() error {
			server.Do("DROP TABLE torture.dlock_lock")
			return nil
		})
	}
}

func postgresService(t *testing.T) (torture.Service, []torture.Fault) {
	server := postgrestest.Start(t)
	return behindRelays(t, torture.Service{Name: "postgres", URL: server.URL("d"), Open: openService}, server, dropTable(server))
}

func dropTable(server *postgrestest.Server) func() error {
	return func() error { return server.Try("DROP TABLE dlock_lock") }
}

// pgBouncerService is the same through PgBouncer in transaction mode, which suffers the faults.
func pgBouncerService(t *testing.T) (torture.Service, []torture.Fault) {
	server := postgrestest.Start(t)
	bouncer := server.Bouncer(t)
	return behindRelays(t, torture.Service{Name: "pgbouncer", URL: bouncer.URL("d"), Open: openService}, bouncer, dropTable(server))
}

// openService opens a service as dlock does.
func openService(address string) backend.Backend {
	b, err := services.Find(address)(address, backend.Settings{})
	if err != nil {
		panic(err)
	}
	return b
}
