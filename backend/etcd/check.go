package etcd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/limited"
)

// serverStatus is the answer to a request for the status of one server.
type serverStatus struct {
	Version string
	Errors  []string // alarms
	Index   uint64   `json:"raftIndex,string"`
}

func (b *Backend) serverStatus(ctx context.Context) (s serverStatus, err error) {
	return s, b.call(ctx, "maintenance/status", object{}, &s, false)
}

// Requests returns the number of writes: the length of the servers' Raft log. etcd does not count all reads.
func (b *Backend) Requests(ctx context.Context) (uint64, error) {
	s, err := b.serverStatus(ctx)
	return s.Index, err
}

// Check checks the servers of the cluster, their database, and the TTL.
func (b *Backend) Check(ctx context.Context, ttl time.Duration) []backend.Check {
	s, err := b.serverStatus(ctx)
	if is(err, "permission denied") { // some versions tell their status only to root
		var public struct{ Etcdserver string }
		_ = json.Unmarshal(b.page(ctx, "/version"), &public)
		s.Version = cmp.Or(public.Etcdserver, "unknown")
	} else if err != nil {
		return []backend.Check{backend.Problem("servers", backend.Fail, "etcdctl endpoint status", "%v", err)}
	}
	var list struct{ Members []struct{ IsLearner bool } }
	err = b.call(ctx, "cluster/member/list", object{}, &list, false)
	voters := 0
	for _, m := range list.Members {
		if !m.IsLearner {
			voters++
		}
	}
	servers := checkServers(voters, len(b.opts.Hosts))
	if err != nil {
		servers = backend.Problem("servers", backend.Warn, "etcdctl member list", "the list of servers cannot be read: %v", err)
	}
	return []backend.Check{servers, checkVersion(s.Version, voters), b.checkLogin(), b.checkTTL(ctx, ttl), b.checkSpace(ctx, s), b.checkCompaction(ctx)}
}

// page returns a page that needs no credentials, or nil.
func (b *Backend) page(ctx context.Context, path string) []byte {
	ctx, cancel := retry.WithTimeout(ctx, answerTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, b.url(b.server.Load(), path), nil)
	if err != nil {
		return nil
	}
	resp, err := b.client.Load().usual.Do(req)
	if err != nil {
		return nil
	}
	body, _ := httpclient.ReadBody(resp, limited.Record)
	return body
}

// metric returns the value of a metric without labels, or 0.
func metric(page []byte, name string) (value float64) {
	_, rest, _ := bytes.Cut(page, []byte("\n"+name+" "))
	_, _ = fmt.Fscan(bytes.NewReader(rest), &value)
	return value
}

// checkSpace compares the size of the database with its quota, beyond which etcd refuses all writes.
func (b *Backend) checkSpace(ctx context.Context, s serverStatus) backend.Check {
	const check, mebibyte, nearlyFull = "space", 1 << 20, 0.8
	metrics := b.page(ctx, "/metrics")
	size, quota := metric(metrics, "etcd_mvcc_db_total_size_in_bytes")/mebibyte, metric(metrics, "etcd_server_quota_backend_bytes")/mebibyte
	switch alarms := strings.Join(s.Errors, " ") + string(b.page(ctx, "/health")); {
	case strings.Contains(alarms, "NOSPACE"):
		return backend.Problem(check, backend.Fail, noSpaceHint, "the database is full, so no lock can be taken")
	case quota <= 0:
		return backend.Good(check, "no alarm is raised; the server shows no quota")
	case size >= quota*nearlyFull:
		return backend.Problem(check, backend.Warn, noSpaceHint, "the database is nearly full: %.1f of %.1f MiB", size, quota)
	}
	return backend.Good(check, "the database uses %.1f of %.1f MiB", size, quota)
}

// regularCompactions is more than anyone does by hand while a server runs.
const regularCompactions = 10

// checkCompaction looks for evidence that old revisions are removed regularly. By default etcd keeps all, and each run adds
// at least two. A compacted history proves nothing, since that is also how a full server is repaired.
func (b *Backend) checkCompaction(ctx context.Context) backend.Check {
	const check = "compaction"
	var public struct{ Cmdline []string }
	_ = json.Unmarshal(b.page(ctx, "/debug/vars"), &public) // without the page, there is no evidence
	if enablesCompaction(public.Cmdline) {
		return backend.Good(check, "the server runs with --auto-compaction-retention")
	}
	count := metric(b.page(ctx, "/metrics"), "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count")
	if count >= regularCompactions {
		return backend.Good(check, "the server has compacted its history %.0f times since it started", count)
	}
	const hint = "compaction drops every client's old revisions. If nobody needs those, and it isn't already configured " +
		"in etcd's environment or config file, start etcd with --auto-compaction-retention=1h"
	return backend.Problem(check, backend.Warn, hint,
		"cannot tell whether auto-compaction is on; without it, the database grows with each run until it is full")
}

// enablesCompaction reads the command line of a server. With a configuration file, etcd ignores its other flags.
func enablesCompaction(args []string) (enabled bool) {
	for i, arg := range args {
		name, value, joined := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !joined && i+1 < len(args) {
			value = args[i+1]
		}
		switch name {
		case "config-file":
			return false
		case "auto-compaction-retention":
			enabled = strings.ContainsAny(value, "123456789")
		}
	}
	return enabled
}

func checkServers(voters, named int) backend.Check {
	const check = "servers"
	switch {
	case voters == 1:
		const hint = "use three servers, which tolerate one failure. Add each as a learner and promote it before the next, or etcd stops for all clients until the second one is up"
		return backend.Problem(check, backend.Warn, hint, "one server: if it fails, no lock can be taken or renewed")
	case voters%2 == 0:
		return backend.Problem(check, backend.Warn, "for an odd number of servers, add one as a learner, and promote it once it has caught up", "%d servers tolerate no more failures than %d", voters, voters-1)
	case named == 1:
		return backend.Problem(check, backend.Warn, "list all of them in the URL: etcd://HOST1,HOST2,HOST3", "%d servers, and the URL names one", voters)
	}
	return backend.Good(check, "%d servers tolerate %d failures", voters, (voters-1)/2)
}

// checkVersion describes a fault of every version: a leader that was replaced while it was frozen may revoke leases that
// its successor has renewed. That's only a warning where an upgrade helps, so that doctor --strict can pass.
func checkVersion(version string, voters int) backend.Check {
	const check = "version"
	const format = "%s. A leader that was frozen for about a TTL may revoke held locks, so kill and restart it instead of resuming it"
	if voters <= 1 {
		return backend.Good(check, "%s", version)
	}
	var major, minor, patch int
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &major, &minor, &patch) // an unknown version is 0
	if improved := map[int]int{4: 31, 5: 13}[minor]; major == 3 && (minor < 4 || patch < improved) {
		return backend.Problem(check, backend.Warn, "upgrade to 3.4.31, 3.5.13 or newer, which prevent some of these cases. A longer --ttl also makes them rarer", format, version)
	}
	return backend.Good(check, format, version)
}

func (b *Backend) checkLogin() backend.Check {
	if !b.client.Load().isLoggedIn() {
		const hint = "enabling authentication locks out every client that has no user, including your application and running jobs, " +
			"so give them all users first: see docs/backends/etcd.md#permissions"
		return backend.Problem("login", backend.Warn, hint, "none: everybody with access to etcd can release any lock")
	}
	return backend.Good("login", "etcd knows this user")
}

func (b *Backend) checkTTL(ctx context.Context, ttl time.Duration) backend.Check {
	l, err := b.grant(ctx, ttl)
	if err != nil {
		return backend.Problem("lease", backend.Fail, "etcdctl endpoint health", "%v", err)
	}
	b.revoke(ctx, l.id)
	if l.ttl > ttl {
		return backend.Problem("lease", backend.Warn, "use a longer --ttl", "a TTL of %v is raised to %v", ttl, l.ttl)
	}
	return backend.Good("lease", "a TTL of %v is granted as it is", ttl)
}
