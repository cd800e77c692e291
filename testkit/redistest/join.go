package redistest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/testkit/backendtest"
)

// This file joins running Redis servers into a cluster, for tests.

// ClusterSlots returns the first and the last slot of master i of n.
func ClusterSlots(i, n int) (first, last int) {
	const all = 16384
	return i * all / n, (i+1)*all/n - 1
}

// JoinCluster gives master i of n its slots, and lets it meet the node at a local port. Each master gets a different epoch, as
// with redis-cli. Otherwise they have to settle that among themselves.
func JoinCluster(t testing.TB, node *redis.Client, i, n, port int) {
	t.Helper()
	first, last := ClusterSlots(i, n)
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
