//go:build testall

package torture_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testscripts/torture"

	"github.com/dlock/dlock/cmd"
	"github.com/dlock/dlock/testkit/integration"
)

// program makes the program under test a part of this one. So go test runs the tests again after a change of it.
var program any

func TestMain(m *testing.M) {
	program = cmd.Main
	logging.Disable() // go-redis would log each refused connection
	os.Exit(torture.Main(m))
}

// entry is a service that the harness runs over.
type entry struct {
	name  string
	start func(t *testing.T) (torture.Service, []torture.Fault)
}

var allServices = []entry{
	{"file", fileService},
	{"redis", redisService},
	{"redis-clock", steppedService},
	{"redis-sentinel", sentinelService},
	{"redlock", redlockService},
	{"tair", tairService},
	{"zookeeper", zooKeeperService},
	{"consul", consulService},
	{"etcd", etcdService},
	{"s3", s3Service},
	{"mysql", mysqlService("table")},
	{"mysql-pessimistic", mysqlService("pessimistic")},
	{"postgres", postgresService},
	{"pgbouncer", pgBouncerService},
}

// quickServices are those of "make test-all": one setup of each service.
var quickServices = []string{"file", "redis", "redlock", "tair", "zookeeper", "consul", "etcd", "s3", "mysql", "postgres"}

// fullServices are only for "make torture" and "make full". Contenders for those named "-pool" use --pool.
var fullServices = []entry{
	{"etcd-cluster", etcdClusterService},
	{"consul-cluster", consulClusterService},
	{"consul-node", consulNodeService},
	{"postgres-failover", withFailovers(postgresPair)},
	{"mariadb-failover", withFailovers(mariaDBPair)},
	{"redis-failover", withFailovers(redisPair)},
	{"file-pool", fileService},
	{"redis-pool", redisService},
	{"postgres-pool", postgresService},
}

// isChosen reports whether TORTURE_BACKEND names a service, with spaces between the names, or is empty.
func isChosen(name string) bool {
	names := strings.Fields(os.Getenv("TORTURE_BACKEND"))
	return len(names) == 0 || slices.Contains(names, name)
}

// chosen returns the services that isChosen accepts. It fails for a name that is not among them.
func chosen(t *testing.T, all []entry) []entry {
	t.Helper()
	for name := range strings.FieldsSeq(os.Getenv("TORTURE_BACKEND")) {
		if !slices.ContainsFunc(all, func(e entry) bool { return e.name == name }) {
			t.Fatalf("TORTURE_BACKEND %q is unknown", name)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !isChosen(e.name) })
}

// chosenFaults returns the faults that TORTURE_FAULTS names, with commas between them, and lets them happen every second.
// Without the variable it returns all.
func chosenFaults(all []torture.Fault) (list []torture.Fault) {
	names := os.Getenv("TORTURE_FAULTS")
	if names == "" {
		return all
	}
	for _, f := range all {
		if slices.Contains(strings.Split(names, ","), f.Name) {
			f.Every = time.Second
			list = append(list, f)
		}
	}
	return list
}

// chosenSeed returns TORTURE_SEED, or a new seed. The same seed makes the same choices.
func chosenSeed(t *testing.T) uint64 {
	seed, err := strconv.ParseUint(os.Getenv("TORTURE_SEED"), 10, 64)
	if err != nil {
		seed = uint64(time.Now().UnixNano())
	}
	t.Logf("seed %d", seed) // now, since the run may be interrupted
	return seed
}

// shortestSlice is the least time for which a service suffers faults.
const shortestSlice = 2 * time.Second

// TestTorture runs the harness over one service after the other. They share TORTURE_DURATION, which includes the time to
// start each and to let its last waiters finish.
func TestTorture(t *testing.T) {
	integration.Needs(t, "two idle CPUs")
	total, _ := time.ParseDuration(os.Getenv("TORTURE_DURATION")) // without it, each gets shortestSlice
	end, seed := time.Now().Add(total), chosenSeed(t)
	services := chosen(t, slices.Concat(allServices, fullServices))
	if !integration.Full() && os.Getenv("TORTURE_BACKEND") == "" {
		services = slices.DeleteFunc(services, func(e entry) bool { return !slices.Contains(quickServices, e.name) })
	}
	table := []string{torture.Heading}
	for i, s := range services {
		t.Run(s.name, func(t *testing.T) {
			share := time.Until(end) / time.Duration(len(services)-i)
			duration := max(shortestSlice, share-min(share/5, 10*time.Second))
			service, faults := s.start(t)
			service.Name = s.name
			c := torture.Config{
				Service: service, Seed: seed, Duration: duration,
				Processes: 6, Clients: 24, Locker: torture.Dlock(), Faults: chosenFaults(faults), Patience: 90 * time.Second,
			}
			pool := strings.HasSuffix(s.name, "-pool")
			if pool {
				c.Clients, c.Locker = 0, withPool(c.Locker)
			}
			if strings.HasSuffix(s.name, "-failover") {
				c.Clients = 4 // a silent host hits all waiters, and each of them then delays the queue
			}
			steps := s.name == "consul-cluster" || s.name == "consul-node"
			if steps {
				c.Clients, c.Locker = 3, withSteps(c.Locker)
			}
			report := torture.Run(t, c)
			table = append(table, report.Row())
			t.Log(report.Details())
			judge(t, report, duration >= 30*time.Second && !steps)
			if pool && report.Pooled == 0 {
				t.Error("no command had a member of the pool: the run shows nothing")
			}
		})
	}
	t.Logf("\n%s", strings.Join(table, "\n"))
}

// withPool lets all contenders ask for one of three slots, and stay long enough to meet each other. Each dlock run does so
// with --pool. Scripts that lock themselves keep --slots.
func withPool(locker func(string, *torture.Choice) []string) func(string, *torture.Choice) []string {
	return func(way string, c *torture.Choice) []string {
		c.Mode = backendtest.Slots(3)
		c.Work += time.Duration(c.Random.IntN(200)) * time.Millisecond
		args := locker(way, c)
		if i := slices.Index(args, "--slots"); i >= 0 {
			args = slices.Replace(args, i, i+2, "--pool", "a,b,c")
		}
		return args
	}
}

// judge fails the test for what must not be. A busy run must also have seen many holds and kinds of fault.
func judge(t *testing.T, r torture.Report, busy bool) {
	t.Helper()
	for _, f := range r.Findings() {
		t.Errorf("%s, seed %d: %s", r.Service, r.Seed, f)
	}
	if t.Failed() && r.Timeline != "" {
		t.Logf("timeline:\n%s", r.Timeline)
	}
	holds, kinds := 20, 8
	if !busy || os.Getenv("TORTURE_FAULTS") != "" { // a slice, maybe on a slow machine
		holds, kinds = 1, 1
	}
	if r.Holds < holds || len(r.Faults) < kinds {
		t.Errorf("%d holds, %d kinds of fault: the run shows nothing", r.Holds, len(r.Faults))
	}
}

// sweep takes the lock once more, since what killed ones left is cleared away by the
// next to come, and lists the holders and waiters that are shown after that.
func sweep(b backend.Backend) (left []string) {
	defer b.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	h, err := b.Acquire(ctx, backendtest.Request("t", backendtest.Exclusive))
	if err == nil {
		err = h.Release(ctx, nil)
	}
	list, err2 := b.Inspect(ctx)
	if err := errors.Join(err, err2); err != nil {
		left = append(left, err.Error())
	}
	for _, s := range list {
		if len(s.Holders)+len(s.Waiters) > 0 {
			left = append(left, fmt.Sprintf("%+v", s))
		}
	}
	return left
}

func redisService(t *testing.T) (torture.Service, []torture.Fault) {
	server := redistest.Start(t, "--appendonly", "yes", "--appendfsync", "always")
	s := redisBehindRelays(t, "redis", server)
	client := server.Client()
	s.Forgetful = func() {
		if err := client.FlushAll(context.Background()).Err(); err != nil {
			t.Error(err)
		}
	}
	return s, slices.Concat(torture.ProcessFaults(), torture.NetworkFaults(), torture.ServerFaults(), []torture.Fault{torture.ForgetFault(), torture.WipeFault(s.Forgetful)})
}

// steppedService is a server whose clock is stepped. It keeps its data, since fences of
// one that loses them begin again at its clock.
func steppedService(t *testing.T) (torture.Service, []torture.Fault) {
	server, clock := redistest.StartWithClock(t, "--appendonly", "yes", "--appendfsync", "always")
	return redisBehindRelays(t, "redis-clock", server),
		slices.Concat(torture.ProcessFaults(), torture.NetworkFaults(), torture.ServerFaults(), torture.ClockFaults(clock.Set))
}

func redisBehindRelays(t *testing.T, name string, server *redistest.Server) torture.Service {
	s := torture.Service{Name: name, URL: server.URL(), Open: openService, Leases: true, Server: server}
	for range 3 {
		l := relay.New(t, server.Addr())
		s.Relays = append(s.Relays, l)
		s.Ways = append(s.Ways, "redis://"+l.Addr())
	}
	client := server.Client()
	s.Leftovers = func() []string { return append(sweep(s.Open(s.URL)), redisLeftovers(client)...) }
	return s
}

// sentinelService is a master with one replica that has every write before it counts, and
// takes over again and again.
func sentinelService(t *testing.T) (torture.Service, []torture.Fault) {
	servers := redistest.Sentinels(t, "--appendonly", "yes")
	address := "redis+sentinel://" + servers.SentinelAddrs()[0] + "/" + servers.Name + "?replicas=1"
	s := torture.Service{Name: "redis-sentinel", URL: address, Ways: []string{address}, Open: openService, Leases: true}
	s.Leftovers = func() []string { return sweep(s.Open(s.URL)) }
	sentinel := goredis.NewSentinelClient(&goredis.Options{Addr: servers.SentinelAddrs()[1]})
	t.Cleanup(func() { sentinel.Close() })
	s.Server = &sentinelMaster{all: servers, sentinel: sentinel}
	failover := torture.OwnFault("failover", 8*time.Second, func() bool {
		return sentinel.Failover(context.Background(), servers.Name).Err() == nil
	})
	return s, append(torture.ProcessFaults(), failover)
}

// sentinelMaster lets each fault hit the server that is the master at that time.
type sentinelMaster struct {
	*redistest.Server // that the last fault has hit
	all               *redistest.SentinelServers
	sentinel          *goredis.SentinelClient
}

func (m *sentinelMaster) Stop() { m.find().Stop() }
func (m *sentinelMaster) Kill() { m.find().Kill() }

// Restart starts the server as the master that it was. A promoted replica would otherwise follow its own replica, since
// it has no configuration file in which Sentinel could store its role.
func (m *sentinelMaster) Restart(args ...string) {
	m.Server.Restart(append(args, "--replicaof", "no", "one")...)
}

func (m *sentinelMaster) find() *redistest.Server {
	m.Server = m.all.Master
	if addr := m.sentinel.GetMasterAddrByName(context.Background(), m.all.Name).Val(); strings.Join(addr, ":") == m.all.Replica.Addr() {
		m.Server = m.all.Replica
	}
	return m.Server
}

// redisLeftovers lists the keys that should not be left: those that dlock does not keep to remember a lock, and those
// without an expiry, unless they have or list the history of a periodic job.
func redisLeftovers(c *goredis.Client) []string {
	ctx := context.Background()
	keys, err := c.Keys(ctx, "*").Result()
	if err != nil {
		return []string{err.Error()}
	}
	var left []string
	for _, key := range keys {
		ttl := c.PTTL(ctx, key).Val()
		memory := strings.HasSuffix(key, ":m") || strings.HasSuffix(key, ":index") || strings.Contains(key, ":d:")
		history := strings.HasSuffix(key, ":index") || strings.HasSuffix(key, ":d:period") || c.HExists(ctx, key, "period").Val()
		if !memory || (ttl < 0 && !history) {
			left = append(left, fmt.Sprintf("%s for %v", key, ttl))
		}
	}
	return left
}
