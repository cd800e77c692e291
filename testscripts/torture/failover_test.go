//go:build testall

package torture_test

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/replicatest"
	"github.com/dlock/dlock/testscripts/torture"
)

// site is a lock service behind an endpoint.
type site struct {
	*replicatest.Endpoint
	url        string
	primary    func() server
	switchover func() // loses no data; nil without a replica
}

// silence lets the host vanish for a while. Its connections never answer again.
func (s site) silence(d time.Duration) {
	s.Silence()
	time.Sleep(d)
	s.Route(s.primary().Addr())
}

func postgresPair(t *testing.T) site {
	p := replicatest.StartPostgres(t)
	return site{p.Endpoint, p.URL(), func() server { return p.Primary }, p.Switchover}
}

func mariaDBPair(t *testing.T) site {
	m := replicatest.StartMariaDB(t)
	return site{m.Endpoint, m.URL(), func() server { return m.Primary }, m.Switchover}
}

// redisPair swaps the roles with FAILOVER, which waits for the replica. Connections to the old primary may stay open.
func redisPair(t *testing.T) site {
	args := []string{"--repl-diskless-sync-delay", "0"}
	primary := redistest.Start(t, args...)
	replica := redistest.Start(t, append(args, "--replicaof", "127.0.0.1", strconv.Itoa(primary.Port))...)
	from, to := primary.Client(), replica.Client()
	e := replicatest.NewEndpoint(t, primary.Addr())
	return site{e, "redis://" + e.Addr(), func() server { return primary }, func() {
		backendtest.Eventually(t, "the replica is online", func() bool { return from.Do(t.Context(), "failover").Err() == nil })
		backendtest.Eventually(t, "the roles are swapped", func() bool {
			replication := from.InfoMap(t.Context(), "replication").Val()["Replication"]
			return replication["role"] == "slave" && replication["master_failover_state"] == "no-failover"
		})
		primary, replica, from, to = replica, primary, to, from
		e.Route(primary.Addr())
	}}
}

// withFailovers lets the servers of a pair swap their roles, and lets the primary's host fall silent.
func withFailovers(start func(*testing.T) site) func(*testing.T) (torture.Service, []torture.Fault) {
	return func(t *testing.T) (torture.Service, []torture.Fault) {
		pair := start(t)
		s := torture.Service{URL: pair.url, Ways: []string{pair.url}, Open: openService, Leases: true}
		s.Leftovers = func() []string {
			pair.Cut() // silent connections would count as leaks
			return sweep(s.Open(s.URL))
		}
		var one sync.Mutex
		fault := func(name string, every time.Duration, do func()) torture.Fault {
			return torture.OwnFault(name, every, func() bool {
				one.Lock()
				defer one.Unlock()
				do()
				return true
			})
		}
		return s, append(torture.ProcessFaults(),
			fault("switchover", 6*time.Second, pair.switchover),
			fault("silent host", 12*time.Second, func() { pair.silence(rand.N(3 * time.Second)) }))
	}
}
