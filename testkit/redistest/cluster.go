package redistest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/testkit/backendtest"
)

// ClusterServers are three masters that share all slots.
type ClusterServers struct{ Nodes []*Server }

// Cluster starts a cluster, each server with args, and returns when all of it works.
func Cluster(t testing.TB, args ...string) *ClusterServers {
	t.Helper()
	c := &ClusterServers{}
	for range 3 {
		c.Nodes = append(c.Nodes, Start(t, append([]string{"--cluster-enabled", "yes"}, args...)...))
	}
	for i, node := range c.Nodes {
		client := node.newClient(0)
		JoinCluster(t, client, i, len(c.Nodes), c.Nodes[0].Port)
		client.Close()
	}
	for _, node := range c.Nodes {
		client := node.newClient(0)
		AwaitCluster(t, client, len(c.Nodes))
		client.Close()
	}
	return c
}

// clusterSlots returns the first and the last slot of master i of n.
func clusterSlots(i, n int) (first, last int) {
	const all = 16384
	return i * all / n, (i+1)*all/n - 1
}

// JoinCluster gives master i of n its slots, and lets it meet the node at a local port. Each master gets a different epoch, as
// with redis-cli. Otherwise they have to settle that among themselves.
func JoinCluster(t testing.TB, node *redis.Client, i, n, port int) {
	t.Helper()
	first, last := clusterSlots(i, n)
	for _, command := range []redis.Cmder{
		node.Do(t.Context(), "cluster", "set-config-epoch", i+1),
		node.ClusterAddSlotsRange(t.Context(), first, last), // sends ADDSLOTS, which Redis 6.2 knows too
		node.ClusterMeet(t.Context(), "127.0.0.1", fmt.Sprint(port)),
	} {
		if err := command.Err(); err != nil {
			t.Fatalf("%s: %v", command.FullName(), err)
		}
	}
}

// AwaitCluster returns when a node knows all n masters and their slots.
func AwaitCluster(t testing.TB, node *redis.Client, n int) {
	t.Helper()
	backendtest.Eventually(t, "the cluster works", func() bool {
		state := node.ClusterInfo(t.Context()).Val()
		has := func(field string, value any) bool {
			return strings.Contains(state, fmt.Sprintf("%s:%v\r", field, value))
		}
		return has("cluster_state", "ok") && has("cluster_size", n) && has("cluster_known_nodes", n)
	})
}

// Addrs lists the nodes' addresses.
func (c *ClusterServers) Addrs() []string {
	var addrs []string
	for _, node := range c.Nodes {
		addrs = append(addrs, node.Addr())
	}
	return addrs
}

// NodeFor is the node that has the key's slot.
func (c *ClusterServers) NodeFor(t testing.TB, key string) *Server {
	t.Helper()
	slot, err := c.Nodes[0].Client().ClusterKeySlot(t.Context(), key).Result()
	if err != nil {
		t.Fatal(err)
	}
	for i, node := range c.Nodes {
		if begin, end := clusterSlots(i, len(c.Nodes)); int(slot) >= begin && int(slot) <= end {
			return node
		}
	}
	t.Fatalf("no node has slot %d", slot)
	panic("unreachable")
}

// Replicate starts a replica of a node, and returns when it has all data.
func (c *ClusterServers) Replicate(t testing.TB, node *Server) *Server {
	t.Helper()
	id, err := node.Client().Do(t.Context(), "cluster", "myid").Text()
	if err != nil {
		t.Fatal(err)
	}
	replica := Start(t, "--cluster-enabled", "yes")
	client := replica.Client()
	if err := client.ClusterMeet(t.Context(), "127.0.0.1", fmt.Sprint(node.Port)).Err(); err != nil {
		t.Fatal(err)
	}
	backendtest.Eventually(t, "the replica knows its master", func() bool {
		return client.ClusterReplicate(t.Context(), id).Err() == nil
	})
	backendtest.Eventually(t, "the replica is online", func() bool { return replicates(t, node, replica) })
	for _, server := range append([]*Server{replica}, c.Nodes...) { // otherwise they do not vote for it
		client := server.Client()
		backendtest.Eventually(t, "all nodes know the replica", func() bool {
			nodes := client.ClusterNodes(t.Context()).Val()
			return strings.Contains(nodes, "slave "+id) && strings.Count(nodes, " connected") == len(c.Nodes)+1
		})
	}
	return replica
}

// Promote makes a replica the master, and returns when it is. The old master may be dead.
func (c *ClusterServers) Promote(t testing.TB, replica *Server, how ...any) {
	t.Helper()
	client := replica.Client()
	if err := client.Do(t.Context(), append([]any{"cluster", "failover"}, how...)...).Err(); err != nil {
		t.Fatal(err)
	}
	backendtest.Eventually(t, "the replica is the master", func() bool {
		return info(t.Context(), client, "info", "replication")["role"] == "master"
	})
}

// SentinelServers are a master and its replica, watched by three sentinels.
type SentinelServers struct {
	Name            string // of the master, as the sentinels know it
	Master, Replica *Server
	Sentinels       []*Server
}

// Sentinels starts them, master and replica with args, and returns when the replica
// has all data and the sentinels know each other. They take a master for dead after
// a second.
func Sentinels(t testing.TB, args ...string) *SentinelServers {
	t.Helper()
	// A replica is served at once, not after the 5 s that others are waited for.
	args = append([]string{"--repl-diskless-sync-delay", "0"}, args...)
	s := &SentinelServers{Name: "main", Master: Start(t, args...)}
	s.Replica = Start(t, append(args, "--replicaof", "127.0.0.1", fmt.Sprint(s.Master.Port))...)
	backendtest.Eventually(t, "the replica is online", func() bool { return replicates(t, s.Master, s.Replica) })
	for range 3 {
		s.Sentinels = append(s.Sentinels, s.startSentinel(t))
	}
	for _, sentinel := range s.Sentinels {
		backendtest.Eventually(t, "the sentinels know each other", func() bool { return s.knowsAll(t, sentinel) })
	}
	return s
}

// replicates reports whether both ends of the replication say that it works.
func replicates(t testing.TB, master, replica *Server) bool {
	from, to := master.newClient(0), replica.newClient(0)
	defer from.Close()
	defer to.Close()
	return strings.Contains(info(t.Context(), from, "info", "replication")["slave0"], "state=online") &&
		info(t.Context(), to, "info", "replication")["master_link_status"] == "up"
}

// startSentinel starts one; it needs a file of settings that it may write to.
func (s *SentinelServers) startSentinel(t testing.TB) *Server {
	t.Helper()
	return start(t, func(server *Server) {
		file := filepath.Join(server.Dir, "sentinel.conf")
		text := fmt.Sprintf("sentinel monitor %[1]s 127.0.0.1 %[2]d 2\n"+
			"sentinel down-after-milliseconds %[1]s 1000\nsentinel failover-timeout %[1]s 3000\n", s.Name, s.Master.Port)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		server.args = []string{file, "--sentinel"}
	})
}

// knowsAll reports whether a sentinel knows the replica and the two others.
func (s *SentinelServers) knowsAll(t testing.TB, sentinel *Server) bool {
	client := sentinelClient(sentinel)
	defer client.Close()
	master, err := client.Master(t.Context(), s.Name).Result()
	return err == nil && master["num-slaves"] == "1" && master["num-other-sentinels"] == "2"
}

func sentinelClient(sentinel *Server) *redis.SentinelClient {
	return redis.NewSentinelClient(sentinel.newClient(0).Options())
}

// SentinelAddrs lists the sentinels' addresses.
func (s *SentinelServers) SentinelAddrs() []string {
	var addrs []string
	for _, sentinel := range s.Sentinels {
		addrs = append(addrs, sentinel.Addr())
	}
	return addrs
}

// AwaitFailover returns when all sentinels name the replica as the master, and it
// takes itself for that.
func (s *SentinelServers) AwaitFailover(t testing.TB) {
	t.Helper()
	backendtest.Eventually(t, "the replica is the master", func() bool {
		replica := s.Replica.newClient(0)
		defer replica.Close()
		return s.allName(t, s.Replica) && info(t.Context(), replica, "info", "replication")["role"] == "master"
	})
}

// allName reports whether all sentinels name that server as the master.
func (s *SentinelServers) allName(t testing.TB, server *Server) bool {
	for _, sentinel := range s.Sentinels {
		client := sentinelClient(sentinel)
		addr, err := client.GetMasterAddrByName(t.Context(), s.Name).Result()
		client.Close()
		if err != nil || strings.Join(addr, ":") != server.Addr() {
			return false
		}
	}
	return true
}
