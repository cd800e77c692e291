//go:build testall

package torture_test

import (
	"context"
	"net/url"
	"slices"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testscripts/torture"
)

// control is a broken lock program, with what brings its flaw to light.
type control struct {
	flaw    string
	often   bool // it is tested by "make test-all", too, since its flaw shows soon
	passes  bool // it has no flaw: what the harness finds would be the harness's own
	brief   bool // its flaw shows only at the end
	ttl     time.Duration
	work    time.Duration
	flavour string
	clients int // that look at the lock all the time
	faults  []torture.Fault
}

var controls = []control{
	{flaw: "none", passes: true, faults: slices.Concat(torture.Pick(time.Second, "kill dlock", "stop dlock"), torture.Pick(3*time.Second, "hole", "late replies", "late requests", "freeze all"))},
	{flaw: "naive", passes: true, work: 3 * time.Second, faults: slices.Concat(torture.Pick(3*time.Second, "freeze all"), torture.Pick(time.Second, "terminate"))},
	{flaw: "setnx expire", brief: true, faults: torture.Pick(200*time.Millisecond, "kill dlock")},
	{flaw: "getset", often: true},
	{flaw: "blind del", faults: torture.Pick(300*time.Millisecond, "stop dlock")},
	{flaw: "get then del", work: 150 * time.Millisecond, faults: torture.Pick(300*time.Millisecond, "stop dlock", "stop dlock", "stop dlock")},
	{flaw: "no renewal", often: true, work: 1500 * time.Millisecond},
	{flaw: "set", work: 12 * time.Second, faults: torture.Pick(time.Second, "freeze all")},
	{flaw: "from the reply", ttl: 3 * time.Second, work: 20 * time.Second, flavour: "big", clients: 1, faults: []torture.Fault{torture.LateThenSilent(900*time.Millisecond, 4500*time.Millisecond)}},
	{flaw: "kill at the deadline", work: 4 * time.Second, flavour: "big", clients: 1, faults: torture.Pick(500*time.Millisecond, "hole")},
	{flaw: "direct child", work: 12 * time.Second, flavour: "child", faults: torture.Pick(time.Second, "freeze all")},
	{flaw: "early release", work: time.Second, flavour: "stubborn", faults: torture.Pick(500*time.Millisecond, "terminate")},
}

// tries is how often the harness may look for a flaw.
const tries = 3

// TestControls lets broken lock programs loose: the harness must find fault with each,
// or it proves nothing of the others. "make full" and "make torture" test them all.
func TestControls(t *testing.T) {
	integration.Needs(t, "two idle CPUs")
	for _, c := range controls {
		if !c.often && !integration.Full() {
			continue
		}
		t.Run(c.flaw, func(t *testing.T) {
			report := c.run(t)
			found := report.Findings()
			for range tries - 1 { // a machine that is busy gives a flaw fewer chances
				if c.passes || len(found) > 0 {
					break
				}
				report = c.run(t)
				found = report.Findings()
			}
			t.Logf("%d holds: %v", report.Holds, found)
			if report.Holds == 0 && !c.brief { // a brief one may block the lock with its first request
				t.Errorf("%s: no command ran, so the control shows nothing", c.flaw)
			}
			if c.passes != (len(found) == 0) {
				t.Errorf("%s, seed %d, %s: found %v\n%s", c.flaw, report.Seed, report.Details(), found, report.Timeline)
			}
		})
	}
}

func (c control) run(t *testing.T) torture.Report {
	service, _ := redisService(t)
	service.Leftovers = nil
	// All go one way, but for the client, which goes straight to the server.
	way := service.Ways[0]
	service.Ways, service.Relays = []string{way, way, way, way, service.URL}, service.Relays[:1]
	service.Open = openPlain
	duration, ttl := time.Minute, time.Second
	if c.passes || c.brief {
		duration = 10 * time.Second
	}
	if c.ttl > 0 {
		ttl = c.ttl
	}
	return torture.Run(t, torture.Config{
		Service: service, Seed: uint64(time.Now().UnixNano()), Duration: duration, Processes: 4, Clients: c.clients, ExclusiveClients: true,
		Faults: c.faults, Until: !c.passes, Patience: 10*time.Second + 5*c.work,
		Locker: func(way string, choice *torture.Choice) []string {
			choice.Mode = backend.Mode{Kind: backend.Exclusive}
			choice.Flavour = "plain"
			if c.flavour != "" {
				choice.Flavour = c.flavour
			}
			if c.work > 0 {
				choice.Work = c.work
			}
			u, err := url.Parse(way)
			if err != nil {
				t.Error(err)
			}
			return []string{torture.Program("broken"), c.flaw, u.Host, "t", ttl.String(), "--"}
		},
	})
}

// plain is the Redis recipe without a flaw, as the clients of a control use it: quick to
// see that the lock is free, so that nobody who should be dead by then goes unnoticed.
type plain struct {
	backend.Backend
	client *goredis.Client
}

func openPlain(address string) backend.Backend {
	u, err := url.Parse(address)
	if err != nil {
		panic(err)
	}
	return &plain{client: goredis.NewClient(&goredis.Options{Addr: u.Host, DisableIdentity: true})}
}

func (p *plain) Close() error { return p.client.Close() }

func (p *plain) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	time.Sleep(20 * time.Millisecond) // the others want it too
	for {
		sent := boottime.Now()
		got, err := p.client.SetNX(ctx, req.Name, req.Token, req.TTL).Result()
		if got && err == nil {
			fence, err := p.client.Incr(ctx, req.Name+":fence").Uint64()
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			return &plainHold{p, backend.Grant{Token: req.Token, Fence: fence, Lease: backend.Lease{Sent: sent, TTL: req.TTL}}}, err
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(time.Millisecond):
		}
	}
}

type plainHold struct {
	p     *plain
	grant backend.Grant
}

func (h *plainHold) Grant() backend.Grant                         { return h.grant }
func (h *plainHold) Renew(context.Context) (backend.Lease, error) { return h.grant.Lease, nil } // held for an instant

func (h *plainHold) Release(ctx context.Context, _ *backend.Result) error {
	const compareAndDelete = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0`
	return h.p.client.Eval(ctx, compareAndDelete, []string{"t"}, h.grant.Token).Err()
}
