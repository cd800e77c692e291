//go:build testall

package consul_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

// detachedLock is a lock of dlock acquire below the prefix x.
type detachedLock struct {
	*testing.T
	b     backend.Backend
	c     *api.Client
	name  string
	grant backend.Grant
}

func takeDetached(t *testing.T, server *consultest.Server, mode backend.Mode, ttl time.Duration) detachedLock {
	b, name := open(t, server.URL()+"/x", ""), strings.ReplaceAll(t.Name(), "/", "-")
	t.Cleanup(func() { b.Close() })
	h := backendtest.MustAcquire(t, b, backendtest.Detached(backendtest.Request(name, mode), ttl))
	return detachedLock{t, b, server.Client(), name, h.Grant()}
}

func (l detachedLock) renewWith(ctx context.Context, ttl time.Duration) (backend.Hold, backend.Lease) {
	l.Helper()
	h, err := l.b.Attach(ctx, l.name, l.grant.Token, ttl)
	if err != nil {
		l.Fatal(err)
	}
	lease, err := h.Renew(l.Context())
	if err != nil || h.Grant().Fence != l.grant.Fence {
		l.Fatalf("fencing token %d after %d, %v", h.Grant().Fence, l.grant.Fence, err)
	}
	return h, lease
}

func (l detachedLock) renew(ttl time.Duration) (backend.Hold, backend.Lease) {
	l.Helper()
	return l.renewWith(l.Context(), ttl)
}

func (l detachedLock) step(ttl, grace time.Duration) (backend.Hold, backend.Lease) {
	l.Helper()
	return l.renewWith(backend.WithStepGrace(l.Context(), grace), ttl)
}

// sessions returns the holder's session, and that of its group.
func (l detachedLock) sessions() (list []*api.SessionEntry) {
	l.Helper()
	all, _, err := l.c.Session().List(nil)
	for _, s := range all {
		if strings.TrimSuffix(s.Name, " (shared)") == "dlock: "+l.name {
			list = append(list, s)
		}
	}
	if len(list) == 0 {
		l.Fatalf("no session, %v", err)
	}
	return list
}

func (l detachedLock) wantDelay(want time.Duration) {
	l.Helper()
	for _, s := range l.sessions() {
		if s.LockDelay != want {
			l.Errorf("%s has a lock-delay of %v, want %v", s.Name, s.LockDelay, want)
		}
	}
}

// dropSessions does what Consul does when their node leaves.
func (l detachedLock) dropSessions() {
	l.Helper()
	for _, s := range l.sessions() {
		if _, err := l.c.Session().Destroy(s.ID, nil); err != nil {
			l.Fatal(err)
		}
	}
}

func (l detachedLock) isBusy(mode backend.Mode) bool {
	l.Helper()
	h, err := l.b.Acquire(l.Context(), backendtest.NoWait(backendtest.Request(l.name, mode)))
	if _, busy := errors.AsType[*backend.BusyError](err); busy {
		return true
	} else if err != nil {
		l.Fatal(err)
	}
	backendtest.MustRelease(l.T, h)
	return false
}

func TestSteps(t *testing.T) {
	t.Parallel()
	servers := consultest.Cluster(t)
	modes := []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(1)}
	for what, test := range map[string]func(detachedLock){
		"nobody follows a dropped session during the lease": func(l detachedLock) {
			step, lease := l.step(0, time.Second)
			l.wantDelay(lease.TTL)
			l.dropSessions()
			for _, next := range modes {
				if !l.isBusy(next) {
					l.Errorf("a %v holder got the lock beside the step", next)
				}
			}
			if _, err := step.Renew(l.Context()); !errors.Is(err, backend.ErrLost) {
				l.Errorf("renew: %v, want lost", err)
			}
		},
		"only the lease of the step is capped": func(l detachedLock) {
			_, lease := l.step(0, time.Second)
			holder := backendtest.InspectOne(l.T, l.b, l.name).Holders[0]
			if lease.TTL != time.Minute || lease.TTL+lease.Extra != 2*time.Hour+time.Minute || holder.Left < 30*time.Minute {
				l.Errorf("the step has %+v, and the lock has %v left", lease, holder.Left)
			}
			if _, lease := l.renew(0); lease.TTL != time.Hour {
				l.Errorf("a renewal gives %v", lease.TTL)
			}
		},
		"another TTL keeps the delay": func(l detachedLock) {
			step, _ := l.step(0, time.Second)
			l.renew(2 * time.Hour)
			l.wantDelay(time.Minute)
			if lease, err := step.Renew(l.Context()); err != nil || lease.TTL != time.Minute {
				l.Errorf("the step has %+v, %v", lease, err)
			}
		},
		"a step with its own TTL": func(l detachedLock) {
			for _, ttl := range []time.Duration{10 * time.Minute, 3 * time.Hour} {
				_, lease := l.step(ttl, time.Second)
				l.wantDelay(time.Minute)
				left := backendtest.InspectOne(l.T, l.b, l.name).Holders[0].Left
				if lease.TTL != time.Minute || left < max(ttl, time.Hour)-30*time.Minute {
					l.Errorf("with %v, the step has %v and the lock %v", ttl, lease.TTL, left)
				}
			}
		},
		"a release frees the lock at once": func(l detachedLock) {
			l.step(0, time.Second)
			h, _ := l.renew(0)
			backendtest.MustRelease(l.T, h)
			if l.isBusy(backendtest.Exclusive) {
				l.Error("the lock is busy")
			}
		},
		"no step, no delay": func(l detachedLock) {
			l.renew(0)
			l.renew(2 * time.Hour)
			l.wantDelay(0)
		},
		"the lock stays on its node": func(l detachedLock) {
			node := l.sessions()[0].Node
			l.b = open(l, servers[1].URL()+"/x", "")
			defer l.b.Close()
			l.step(0, time.Second)
			for _, s := range l.sessions() {
				if s.Node != node || s.LockDelay == 0 {
					l.Errorf("%s is on %s with a lock-delay of %v, want %s", s.Name, s.Node, s.LockDelay, node)
				}
			}
		},
	} {
		for _, mode := range modes {
			t.Run(what+", "+mode.String(), func(t *testing.T) { test(takeDetached(t, servers[0], mode, time.Hour)) })
		}
	}
	t.Run("a reader's step leaves the group on its node", func(t *testing.T) {
		first := takeDetached(t, servers[0], backendtest.Shared, time.Hour)
		node := first.sessions()[0].Node
		second := takeDetached(t, servers[1], backendtest.Shared, time.Hour)
		step, _ := second.step(0, time.Second)
		backendtest.MustRelease(t, step)
		for _, s := range first.sessions() {
			if s.Node != node {
				t.Errorf("%s has moved from %s to %s", s.Name, node, s.Node)
			}
		}
	})
	t.Run("a step with a shorter TTL adds nothing to the lease", func(t *testing.T) {
		l := takeDetached(t, servers[0], backendtest.Exclusive, time.Hour)
		backendtest.Eventually(t, "a part of the lease is over", func() bool {
			_, lease := l.renew(time.Minute)
			return lease.TTL < time.Hour-5*time.Second
		})
		l.step(time.Minute, time.Second)
		if ttl, _ := time.ParseDuration(l.sessions()[0].TTL); ttl >= time.Hour || ttl < time.Hour-5*backendtest.Patience {
			t.Errorf("the session has a TTL of %v", ttl)
		}
	})
	t.Run("the longest grace period counts", func(t *testing.T) {
		l := takeDetached(t, servers[0], backendtest.Exclusive, 45*time.Second)
		for _, c := range []struct{ grace, delay time.Duration }{{time.Second, 45 * time.Second}, {50 * time.Second, 51 * time.Second}, {0, 51 * time.Second}} {
			l.step(0, c.grace)
			l.wantDelay(c.delay)
		}
	})
}

// TestRestartCheck asks the doctor about agents that keep their locks when they stop, and about others.
func TestRestartCheck(t *testing.T) {
	t.Parallel()
	wantWarning := func(url, want string) {
		t.Helper()
		b := open(t, url, "")
		defer b.Close()
		var got string
		for _, c := range b.Check(t.Context(), time.Minute) {
			if c.Name == "restart" && c.Level == backend.Warn {
				got = c.Text
				wantNodeAdvice(t, c.Hint)
			}
		}
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("the warning is %q, want %q", got, want)
		}
	}
	wantWarning(consultest.Start(t).URL(), "")
	leaving := consultest.Start(t, "leave_on_terminate = true")
	wantWarning(leaving.URL(), "leaves the cluster")
	wantWarning(leaving.URL()+withNode, "")
	cluster := consultest.Cluster(t)
	member := cluster[0]
	wantWarning(member.URL(), "autopilot removes")
	wantWarning(member.URL()+withNode, "")
	for _, s := range cluster {
		wantWarning(member.URL()+"?node="+agentNode(s), "belongs to an agent")
	}
	operator := member.Client().Operator()
	autopilot, err := operator.AutopilotGetConfiguration(nil)
	if err != nil {
		t.Fatal(err)
	}
	autopilot.CleanupDeadServers = false
	if err := operator.AutopilotSetConfiguration(autopilot, nil); err != nil {
		t.Fatal(err)
	}
	wantWarning(member.URL(), "")
}
