//go:build testall

package torture_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testscripts/torture"
)

// consulCluster is three servers that soon notice a dead one, and soon accept it again.
type consulCluster struct {
	t       *testing.T
	servers []*consultest.Server
	query   string // at the end of each URL
}

func startConsulCluster(t *testing.T) consulCluster {
	return consulCluster{t: t, servers: consultest.Cluster(t,
		`gossip_lan { probe_interval = "400ms", probe_timeout = "300ms", suspicion_mult = 2 }`,
		`autopilot { server_stabilization_time = "1s" }`)}
}

// client keeps no idle connection, which would count as a leak.
func (c consulCluster) client(s *consultest.Server) *api.Client {
	client, err := api.NewClient(&api.Config{Address: s.Addr(), Transport: &http.Transport{DisableKeepAlives: true}})
	if err != nil {
		c.t.Fatal(err)
	}
	return client
}

func (c consulCluster) url(s *consultest.Server, prefix string) string {
	return s.URL() + "/" + prefix + c.query
}

func (c consulCluster) anyServer() *consultest.Server { return c.servers[rand.IntN(len(c.servers))] }

func nodeName(s *consultest.Server) string { return "node" + strconv.Itoa(s.Port) }

func (c consulCluster) beside(s *consultest.Server) *consultest.Server {
	return c.servers[(slices.Index(c.servers, s)+1)%len(c.servers)]
}

// remove kills a server, and returns when the others have removed it together with its node's sessions.
func (c consulCluster) remove(s *consultest.Server) {
	s.Kill()
	other := c.client(c.beside(s))
	backendtest.Eventually(c.t, "the server is removed", func() bool {
		_ = other.Agent().ForceLeave(nodeName(s)) // autopilot would do that a few seconds later
		node, _, err := other.Catalog().Node(nodeName(s), nil)
		return err == nil && node == nil
	})
}

// removeDuringStarts is remove while starts with --no-wait compete for a lock that is held through the server. None may get
// it before the holder's lease ends. They use a lock of their own, because a single waiter would keep them all out.
func (c consulCluster) removeDuringStarts(s *consultest.Server) {
	name, way := uuid.NewString(), c.url(c.beside(s), "starts")
	doomed, other := openService(c.url(s, "starts")), openService(way)
	defer doomed.Close()
	defer other.Close()
	held, err := doomed.Acquire(c.t.Context(), backendtest.Request(name, backendtest.Exclusive))
	if err != nil {
		c.t.Error(err)
		c.remove(s)
		return
	}
	removing, stop := context.WithCancel(c.t.Context())
	defer func() { _ = held.Release(removing, nil) }() // only ends its watch
	var starts sync.WaitGroup
	defer starts.Wait()
	defer stop()
	repeat := func(gotLock func() bool) {
		starts.Go(func() {
			for removing.Err() == nil {
				if gotLock() && boottime.Now() < held.Grant().Lease.Deadline() {
					c.t.Errorf("a start with --no-wait got the lock of a holder on %s, whose lease had not ended", nodeName(s))
				}
			}
		})
	}
	repeat(func() bool {
		return exec.Command(torture.Program("dlock"), "-b", way, "run", "--no-wait", name, "true").Run() == nil
	})
	// The critical moment lasts for one commit, so processes alone would rarely hit it.
	for _, mode := range append(slices.Repeat([]backend.Mode{backendtest.Exclusive}, 8), backendtest.Shared, backendtest.Slots(2)) {
		repeat(func() bool {
			h, err := other.Acquire(removing, backendtest.NoWait(backendtest.Request(name, mode)))
			if err == nil {
				_ = h.Release(removing, nil)
			}
			return err == nil
		})
	}
	c.remove(s)
}

// restore starts a server again, and returns when it votes.
func (c consulCluster) restore(s *consultest.Server) {
	s.Restart("-retry-join", "127.0.0.1:"+strconv.Itoa(c.beside(s).Port+2))
	client := c.client(s)
	backendtest.Eventually(c.t, "three servers vote", func() bool {
		raft, err := client.Operator().RaftGetConfiguration(nil)
		return err == nil && len(raft.Servers) == 3 && !slices.ContainsFunc(raft.Servers, func(s *api.RaftServer) bool { return !s.Voter })
	})
}

// stepServer returns the server through which a lock of dlock acquire is held, or nil. withSteps gives its URL as the reason.
func (c consulCluster) stepServer() *consultest.Server {
	entries, _, _ := c.client(c.servers[0]).KV().List("x.dlock/t/", nil)
	for _, e := range entries {
		for _, s := range c.servers {
			if value := string(e.Value); strings.Contains(value, `"until"`) && strings.Contains(value, s.URL()+"/") {
				return s
			}
		}
	}
	return nil
}

// service lets each contender use one of the servers.
func (c consulCluster) service() torture.Service {
	s := torture.Service{URL: c.url(c.servers[0], "x"), Open: openService, Leases: true}
	for _, server := range c.servers {
		s.Ways = append(s.Ways, c.url(server, "x"))
	}
	s.Leftovers = func() []string { return sweep(s.Open(s.URL)) }
	return s
}

// consulClusterService has three servers. One after another hangs, restarts, or is removed.
func consulClusterService(t *testing.T) (torture.Service, []torture.Fault) {
	c := startConsulCluster(t)
	underStep := func() (found *consultest.Server) {
		backendtest.Poll(stepTTL, func() bool {
			found = c.stepServer()
			return found != nil
		})
		time.Sleep(stepWork / 10) // usually enough for the step to start
		return found
	}
	// A restarted server replays old lock-delays, whose timers also delete a newer delay of the same key. Without node=,
	// exclusion rests on that delay, so the manual asks for a pause between restarts. Consul doesn't show when the timers have fired.
	restoreAndPause := func(s *consultest.Server) {
		c.restore(s)
		time.Sleep(stepTTL + 2*time.Second) // steps have the longest delay
	}
	var one sync.Mutex
	fault := func(name string, every time.Duration, choose func() *consultest.Server, begin, end func(*consultest.Server)) torture.Fault {
		return torture.OwnFault(name, every, func() bool {
			one.Lock()
			defer one.Unlock()
			server := choose()
			if server == nil {
				return false
			}
			begin(server)
			time.Sleep(rand.N(3 * time.Second))
			end(server)
			return true
		})
	}
	return c.service(), []torture.Fault{
		fault("remove member", time.Second, underStep, c.removeDuringStarts, restoreAndPause),
		fault("kill member", 20*time.Second, c.anyServer, func(s *consultest.Server) { s.Kill() }, restoreAndPause),
		fault("stop member", 20*time.Second, c.anyServer, func(s *consultest.Server) { s.Stop() }, func(s *consultest.Server) { s.Cont() }),
	}
}

// A step works for longer than the removal of a server takes, and its lease lasts longer still.
const (
	stepWork = 6 * time.Second
	stepTTL  = 10 * time.Second
)

// withSteps lets half of the contenders take the lock with dlock acquire, work in a step, and release the lock.
func withSteps(locker func(string, *torture.Choice) []string) func(string, *torture.Choice) []string {
	const script = `dlock=$1 way=$2 flags=$3; shift 3
token=$("$dlock" -q -b "$way" acquire --reason "$way" -w 60s $flags t) || exit
"$dlock" -q -b "$way" run --token "$token" --grace 200ms t -- "$@"; code=$?
"$dlock" -q -b "$way" release t "$token" && exit $code`
	return func(way string, c *torture.Choice) []string {
		if c.Random.IntN(2) == 0 {
			return locker(way, c)
		}
		c.Work = stepWork
		flags := "--ttl " + stepTTL.String()
		switch c.Mode.Kind {
		case backend.Shared:
			flags += " --shared"
		case backend.Slots:
			flags += " --slots " + strconv.Itoa(c.Mode.N)
		}
		return []string{"sh", "-c", script, "sh", torture.Program("dlock"), way, flags}
	}
}
