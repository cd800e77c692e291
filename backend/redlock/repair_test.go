//go:build testall

package redlock

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

const periodKey, indexKey = lockKey + ":d:period", "dlock:{}:index"

// wantTexts fails unless the servers have these periods, such as "v1 v1 -".
func (s servers) wantTexts(t *testing.T, want string) {
	t.Helper()
	if got := s.texts(t); got != want {
		t.Fatalf("the servers have %q, want %q", got, want)
	}
}

func (s servers) texts(t *testing.T) string {
	var list []string
	for _, server := range s {
		text := server.Client().HGet(t.Context(), periodKey, "text").Val()
		if text == "" {
			text = "-"
		}
		list = append(list, text)
	}
	return strings.Join(list, " ")
}

// storeOnAll returns once each of three servers has the period.
func (s servers) storeOnAll(t *testing.T, b *Backend, text string) {
	t.Helper()
	backendtest.Eventually(t, "all servers have the period", func() bool {
		old, err := b.LoadPeriod(t.Context(), "j")
		if err == nil {
			_, err = b.SwapPeriod(t.Context(), "j", old, []byte(text), time.Hour)
		}
		b.awaitRequests()
		return err == nil && s.texts(t) == strings.Join([]string{text, text, text}, " ")
	})
}

// awaitRequests also waits for the servers that a majority has outrun.
func (b *Backend) awaitRequests() {
	for _, s := range b.servers {
		s.pending.Wait()
	}
}

// inspectAll returns the lock as all servers show it.
func inspectAll(t *testing.T, b *Backend) (s backend.Status) {
	t.Helper()
	backendtest.Eventually(t, "all servers answer", func() bool {
		s = backendtest.InspectOne(t, b, "j")
		return s.ServiceProblem == ""
	})
	return s
}

// plannedRepair inspects the lock, and returns its repair.
func plannedRepair(t *testing.T, b *Backend) func() {
	t.Helper()
	p := inspectAll(t, b).Period
	if p == nil || p.Keep == nil {
		t.Fatalf("no repair for %+v", p)
	}
	return func() {
		if err := p.Keep(t.Context(), true); err != nil {
			t.Errorf("repair: %v", err)
		}
	}
}

func TestVersionsRepairOutlivesEveryServer(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	s.storeOnAll(t, b, "v1")
	s.do(t, 0, "persist", periodKey)
	before := *inspectAll(t, b).Period
	for _, lost := range [][]int{{0}, {1}, {2}, {0, 1}} { // the last time, the majority is empty
		s.loseData(t, lost...)
		plannedRepair(t, b)()
		s.wantTexts(t, "v1 v1 v1")
		if inspectAll(t, b).Period.Keep != nil {
			t.Error("servers that agree need no repair")
		}
	}
	if p, err := b.LoadPeriod(t.Context(), "j"); err != nil || p.Keep != nil {
		t.Errorf("the period or its entry in the index would expire: %v", err)
	}
	if swapped, err := b.SwapPeriod(t.Context(), "j", before, []byte("v2"), time.Hour); !swapped || err != nil {
		t.Errorf("a start conflicts with the repairs: %v", err)
	}
}

func TestVersionsRepairProlongsNothing(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	s.storeOnAll(t, b, "v1")
	s.do(t, 0, "expire", periodKey, 3600)
	s.loseData(t, 0)
	plannedRepair(t, b)()
	replaced := s[0].Client()
	if left := replaced.PTTL(t.Context(), periodKey).Val(); left < 30*time.Minute || left > time.Hour {
		t.Errorf("the copy expires in %v, want 1h", left)
	}
	if listed := replaced.ZRange(t.Context(), indexKey, 0, -1).Val(); !slices.Equal(listed, []string{"j"}) {
		t.Errorf("the index has %q", listed)
	}
}

func TestRepairUpdatesAServerThatWasDown(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	s.storeOnAll(t, b, "v1")
	snapshot := s[0].Client().Dump(t.Context(), periodKey).Val()
	s.storeOnAll(t, b, "v2")
	redistest.Do(t, s[0].Client(), "restore", periodKey, 0, snapshot, "replace")
	plannedRepair(t, b)()
	s.wantTexts(t, "v2 v2 v2")
}

// Each of these happens on the replaced server after the repair has read the period.
func TestLateRepairChangesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		meanwhile func(*testing.T, servers, *Backend)
		want      string
	}{
		"a swap": {func(t *testing.T, s servers, b *Backend) { s.storeOnAll(t, b, "v2") }, "v2"},
		"a promise": {func(t *testing.T, s servers, _ *Backend) {
			redistest.Do(t, s[0].Client(), "hset", periodKey, "promised", time.Now().Add(time.Hour).UnixMicro())
		}, "-"},
		"forget": {func(t *testing.T, s servers, b *Backend) {
			backendtest.Eventually(t, "all servers have forgotten", func() bool {
				return b.Forget(t.Context(), "j") == nil && s.texts(t) == "- - -" && s[0].Client().Exists(t.Context(), lockKey+":d:forgotten").Val() == 1
			})
		}, "-"},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, 3)
			relays, addrs := behindRelays(t, s)
			b := use(t, s.addrs())
			s.storeOnAll(t, b, "v1")
			s.loseData(t, 0)
			repair := plannedRepair(t, use(t, addrs))
			relays[0].HoldRequests()
			sent := relays[0].Requests()
			var repairing sync.WaitGroup
			repairing.Go(repair)
			backendtest.Eventually(t, "the copy is on its way", func() bool { return relays[0].Requests() > sent })
			c.meanwhile(t, s, b)
			relays[0].Pass()
			repairing.Wait()
			s[:1].wantTexts(t, c.want)
		})
	}
}

// By then, a forget may have left no trace.
func TestCopyThatTookAMinuteIsRefused(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	s.storeOnAll(t, b, "v1")
	s.loseData(t, 0)
	for _, c := range []struct {
		took time.Duration
		want string
	}{{time.Minute, "- v1 v1"}, {0, "v1 v1 v1"}} {
		replaced := answer[period]{server: b.servers[0], value: period{micros: time.Now().Add(-c.took).UnixMicro()}}
		source := answer[period]{server: b.servers[1], value: period{ballot: 1, id: "1"}}
		if err := b.repairFor("j", []answer[period]{replaced, source})(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		s.wantTexts(t, c.want)
	}
}

// A check delivers its message between the inspection and the repair, which may take longer than a forget is remembered.
func TestRepairReadsThePeriodAgain(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	b := use(t, s.addrs())
	s.storeOnAll(t, b, "v1")
	s.loseData(t, 0)
	repair := plannedRepair(t, b)
	s.loseData(t, 1, 2)
	repair()
	if keys := s[0].Client().Keys(t.Context(), "*").Val(); len(keys) > 0 {
		t.Errorf("the repair has written %q", keys)
	}
}

func TestRepairSendsNothingToASilentServer(t *testing.T) {
	t.Parallel()
	s := start(t, 3)
	s.storeOnAll(t, use(t, s.addrs()), "v1")
	s.loseData(t, 0)
	relays, addrs := behindRelays(t, s)
	relays[1].Hole()
	p := backendtest.InspectOne(t, use(t, addrs), "j").Period
	ctx, cancel := context.WithTimeout(t.Context(), backendtest.Patience)
	defer cancel()
	if err := p.Keep(ctx, true); err != nil {
		t.Error(err)
	}
	s.wantTexts(t, "v1 v1 v1")
}
