package consul

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
)

var _ backend.Checker = (*Backend)(nil)

// Check checks the servers of the cluster, and the settings of the agent.
func (b *Backend) Check(ctx context.Context, ttl time.Duration) []backend.Check {
	c, err := b.client()
	if err != nil {
		return []backend.Check{backend.Problem("settings", backend.Fail, "check the URL and the variables CONSUL_HTTP_…", "%v", err)}
	}
	return append([]backend.Check{b.checkServers(ctx, c)}, b.checkAgent(ctx, c, ttl)...)
}

// checkServers checks that the cluster has a leader and enough voting servers.
func (b *Backend) checkServers(ctx context.Context, c *client) backend.Check {
	const check = "servers"
	leader, err := c.Status().LeaderWithQueryOptions((&api.QueryOptions{}).WithContext(ctx))
	if err == nil && leader == "" {
		err = fmt.Errorf("the cluster has no leader")
	}
	if err != nil {
		return backend.Problem(check, backend.Fail, "consul operator raft list-peers", "%v", err)
	}
	peers, err := c.Status().PeersWithQueryOptions((&api.QueryOptions{}).WithContext(ctx))
	switch n := len(peers); {
	case err != nil:
		return backend.Problem(check, backend.Warn, "consul operator raft list-peers", "the leader is %s; the list of servers cannot be read: %v", leader, err)
	case n == 1:
		return backend.Problem(check, backend.Warn, "use three servers, which tolerate one failure", "one server: if it fails, no lock can be taken or renewed")
	case n%2 == 0:
		return backend.Problem(check, backend.Warn, "use an odd number of servers", "%d servers tolerate no more failures than %d", n, n-1)
	default:
		return backend.Good(check, "%d, and the leader is %s", n, leader)
	}
}

// checkAgent checks the settings that the agent reports.
func (b *Backend) checkAgent(ctx context.Context, c *client, ttl time.Duration) []backend.Check {
	var self struct {
		Config      struct{ Server bool }
		DebugConfig struct {
			SessionTTLMin         string
			ACLsEnabled           bool
			HTTPMaxConnsPerClient int
			LeaveOnTerm           bool
		}
	}
	if _, err := c.Raw().Query("/v1/agent/self", &self, (&api.QueryOptions{}).WithContext(ctx)); err != nil {
		return []backend.Check{backend.Problem("agent", backend.Warn, `grant agent_prefix "" { policy = "read" } to see session_ttl_min and limits`,
			"its settings cannot be read: %v", b.translate(ctx, c, err))}
	}
	settings := self.DebugConfig
	checks := []backend.Check{sessionTTL(self.Config.Server, settings.SessionTTLMin, ttl)}
	if settings.ACLsEnabled {
		checks = append(checks, backend.Good("acl", "enabled"))
	} else {
		checks = append(checks, backend.Problem("acl", backend.Warn, "acl { enabled = true }, and a token for locks",
			"disabled: everybody with access to the agent can release any lock"))
	}
	if settings.LeaveOnTerm {
		checks = append(checks, backend.Problem("restart", backend.Warn, "leave_on_terminate = false",
			"the agent leaves the cluster when it stops, which frees its locks, including those from dlock acquire"))
	} else if self.Config.Server && removesDeadServer(ctx, c) {
		checks = append(checks, backend.Problem("restart", backend.Warn, "use a client agent with leave_on_terminate = false",
			"the agent is a server, which autopilot removes seconds after it stops. That frees its locks, including those from dlock acquire"))
	}
	if most := settings.HTTPMaxConnsPerClient; most > 0 && most < manyConnections {
		checks = append(checks, backend.Problem("connections", backend.Warn, "limits { http_max_conns_per_client = 200 }, or more",
			"%d from one address: no more dlock processes than that can use this agent at once", most))
	}
	return checks
}

// removesDeadServer reports whether autopilot removes a server that has stopped. It assumes Consul's defaults if the token
// may not read autopilot's settings.
func removesDeadServer(ctx context.Context, c *client) bool {
	q := (&api.QueryOptions{}).WithContext(ctx)
	peers, err := c.Status().PeersWithQueryOptions(q)
	if err != nil || len(peers) < 3 { // the rest would lack the majority to do it
		return false
	}
	autopilot, err := c.Operator().AutopilotGetConfiguration(q)
	return err != nil || (autopilot.CleanupDeadServers && uint(len(peers)) > autopilot.MinQuorum)
}

// manyConnections is Consul's default for http_max_conns_per_client.
const manyConnections = 200

// sessionTTL checks a TTL against session_ttl_min, which a server knows.
func sessionTTL(server bool, least string, ttl time.Duration) backend.Check {
	const check = "session"
	d, err := time.ParseDuration(least)
	if d == 0 { // not set
		d = 10 * time.Second
	}
	switch {
	case err != nil:
		return backend.Problem(check, backend.Warn, "check session_ttl_min on the servers", "session_ttl_min is %q, which is not a duration", least)
	case ttl < d:
		return backend.Problem(check, backend.Warn, "lower session_ttl_min, or use a longer --ttl",
			"a TTL of %v is raised to session_ttl_min, %v: after a crash, a lock is busy for twice that time", ttl, d)
	case !server:
		return backend.Good(check, "a TTL of %v is granted, if the servers' session_ttl_min is this agent's, %v", ttl, d)
	}
	return backend.Good(check, "a TTL of %v is granted; session_ttl_min is %v", ttl, d)
}

// Requests returns the number of writes: the length of the servers' Raft log. Consul does not count
// all reads. Only an agent that is a server knows the number.
func (b *Backend) Requests(ctx context.Context) (uint64, error) {
	c, err := b.client()
	if err != nil {
		return 0, err
	}
	var self struct {
		Stats struct{ Raft map[string]string }
	}
	if _, err := c.Raw().Query("/v1/agent/self", &self, (&api.QueryOptions{}).WithContext(ctx)); err != nil {
		return 0, b.translate(ctx, c, err)
	}
	text, ok := self.Stats.Raft["last_log_index"]
	if !ok {
		return 0, fmt.Errorf("%w: the agent is not a server", backend.ErrUnsupported)
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: last_log_index: %w", backend.ErrUnavailable, err)
	}
	return n, nil
}
