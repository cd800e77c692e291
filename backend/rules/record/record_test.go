package record

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
)

var (
	exclusive = backend.Mode{Kind: backend.Exclusive}
	shared    = backend.Mode{Kind: backend.Shared}
)

func slots(n int) backend.Mode { return backend.Mode{Kind: backend.Slots, N: n} }

const (
	t0  Time = 1_000_000
	sec      = time.Second
)

// at is the moment n seconds after t0.
func at(n int) Time { return t0.Add(time.Duration(n) * sec) }

// claim asks for a lease of 10 s, and waits in line for 20 s.
func claim(token string, mode backend.Mode) Claim {
	return Claim{
		Token: token, Mode: mode, TTL: 10 * sec, Leased: true, Seed: 500, QueueTTL: 20 * sec,
		Owner: backend.Owner{Kind: backend.Run, User: token},
	}
}

// took fails the test unless the claim is granted.
func took(t *testing.T, r *Record, now Time, c Claim) Holder {
	t.Helper()
	h, err := r.Take(now, c)
	if err != nil {
		t.Fatalf("take %s: %v", c.Token, err)
	}
	return h
}

// busy fails the test unless the claim has to wait behind so many.
func busy(t *testing.T, r *Record, now Time, c Claim, ahead int) *backend.BusyError {
	t.Helper()
	_, err := r.Take(now, c)
	var b *backend.BusyError
	if !errors.As(err, &b) {
		t.Fatalf("take %s: %v, want busy", c.Token, err)
	}
	if b.Ahead != ahead {
		t.Fatalf("take %s: %d ahead, want %d", c.Token, b.Ahead, ahead)
	}
	return b
}

// wants fails the test unless err is what was wanted.
func wants(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("%s: %v, want %v", what, err, want)
	}
}

func line(r *Record) string {
	var tokens []string
	for _, w := range r.Queue {
		tokens = append(tokens, w.Token)
	}
	return strings.Join(tokens, " ")
}

func TestAdmission(t *testing.T) {
	for _, c := range []struct {
		name    string
		holders []backend.Mode
		queue   []backend.Mode
		mode    backend.Mode
		want    bool
	}{
		{"free", nil, nil, exclusive, true},
		{"free, shared", nil, nil, shared, true},
		{"free, slots", nil, nil, slots(1), true},
		{"held", []backend.Mode{exclusive}, nil, exclusive, false},
		{"held, shared", []backend.Mode{exclusive}, nil, shared, false},
		{"held, slots", []backend.Mode{exclusive}, nil, slots(2), false},
		{"reader beside readers", []backend.Mode{shared, shared}, nil, shared, true},
		{"writer after readers", []backend.Mode{shared}, nil, exclusive, false},
		{"slots after readers", []backend.Mode{shared}, nil, slots(2), false},
		{"a free slot", []backend.Mode{slots(2)}, nil, slots(2), true},
		{"no free slot", []backend.Mode{slots(2), slots(2)}, nil, slots(2), false},
		{"reader after slots", []backend.Mode{slots(2)}, nil, shared, false},
		{"writer after slots", []backend.Mode{slots(2)}, nil, exclusive, false},
		{"reader behind a writer", []backend.Mode{shared}, []backend.Mode{exclusive}, shared, false},
		{"reader behind a reader", []backend.Mode{shared}, []backend.Mode{shared}, shared, true},
		{"free, behind a reader", nil, []backend.Mode{shared}, shared, true},
		{"free, writer behind a reader", nil, []backend.Mode{shared}, exclusive, false},
		{"free, behind a writer", nil, []backend.Mode{exclusive}, exclusive, false},
		{"free, reader behind reader and writer", nil, []backend.Mode{shared, exclusive}, shared, false},
		{"the last free slot is the waiter's", []backend.Mode{slots(2)}, []backend.Mode{slots(2)}, slots(2), false},
		{"a free slot each", []backend.Mode{slots(3)}, []backend.Mode{slots(3)}, slots(3), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var r Record
			for _, m := range c.holders {
				r.Holders = append(r.Holders, Holder{Token: "h", Mode: m})
			}
			for _, m := range c.queue {
				r.Queue = append(r.Queue, Waiter{Token: "w", Mode: m, Expires: at(9)})
			}
			_, err := r.Take(t0, claim("a", c.mode))
			if got := err == nil; got != c.want {
				t.Errorf("taken: %v (%v), want %v", got, err, c.want)
			}
		})
	}
}

func TestTakeGrants(t *testing.T) {
	var r Record
	got := took(t, &r, t0, claim("a", exclusive))
	want := Holder{
		Tracked: true,
		Token:   "a", Mode: exclusive, Owner: backend.Owner{Kind: backend.Run, User: "a"},
		Fence: 500, Since: t0, TTL: 10 * sec, Expires: at(10),
	}
	if got != want {
		t.Errorf("granted %+v, want %+v", got, want)
	}
	if again := took(t, &r, at(9), claim("a", exclusive)); again != want {
		t.Errorf("asked again: %+v, want the same", again)
	}
}

func TestTakeWithoutEnd(t *testing.T) {
	var r Record
	c := claim("a", exclusive)
	c.Leased = false
	if h := took(t, &r, t0, c); h.Expires != 0 {
		t.Errorf("expires at %d, want never", h.Expires)
	}
	if h, err := r.Renew(at(1e6), "a", 5*sec); err != nil || h.Expires != 0 {
		t.Errorf("renewed: expires at %d, %v; want never", h.Expires, err)
	}
	busy(t, &r, at(1e6), claim("b", exclusive), 0)
	if err := r.Release(at(1e6), "a", nil); err != nil {
		t.Fatal(err)
	}
	took(t, &r, at(1e6), claim("b", exclusive))
}

func TestTakeRefuses(t *testing.T) {
	held := func() *Record {
		var r Record
		took(t, &r, t0, claim("a", slots(2)))
		busy(t, &r, t0, claim("w", exclusive), 0)
		return &r
	}
	lease := claim("b", exclusive)
	lease.TTL = 0
	for name, c := range map[string]Claim{
		"no token":                 claim("", exclusive),
		"no mode":                  claim("b", backend.Mode{}),
		"no TTL":                   lease,
		"another mode when held":   claim("a", exclusive),
		"another mode when queued": claim("w", shared),
		"other slots":              claim("b", slots(3)),
	} {
		r := held()
		_, err := r.Take(t0, c)
		wants(t, name, err, backend.ErrInvalid)
		if !reflect.DeepEqual(r, held()) {
			t.Errorf("%s: the record changed", name)
		}
	}
}

func TestSlotsDiffer(t *testing.T) {
	var r Record
	took(t, &r, t0, claim("a", exclusive))
	busy(t, &r, t0, claim("b", slots(2)), 0)
	busy(t, &r, t0, claim("c", slots(7)), 1)
	wants(t, "release", r.Release(t0, "a", nil), nil)
	took(t, &r, t0, claim("b", slots(2)))
	if called := r.Call(t0); len(called) != 1 || called[0] != "c" {
		t.Errorf("notified %q, want the waiter for 7 slots", called)
	}
	_, err := r.Take(t0, claim("c", slots(7)))
	wants(t, "slots 7 beside slots 2", err, backend.ErrInvalid)
	for _, n := range []string{"2", "7"} {
		if !strings.Contains(err.Error(), n) {
			t.Errorf("%q does not name %s", err, n)
		}
	}
	wants(t, "release", r.Release(t0, "b", nil), nil)
	took(t, &r, t0, claim("c", slots(7)))
}

func TestBusyTellsWho(t *testing.T) {
	var r Record
	took(t, &r, t0, claim("a", exclusive))
	b := busy(t, &r, at(3), claim("b", exclusive), 0)
	want := []backend.Holder{{
		Token: "a", Owner: backend.Owner{Kind: backend.Run, User: "a"}, Mode: exclusive, Fence: 500,
		Held: 3 * sec, Leased: true, Left: 7 * sec, TTL: 10 * sec,
	}}
	if !reflect.DeepEqual(b.Holders, want) {
		t.Errorf("holders %+v, want %+v", b.Holders, want)
	}
}

func TestLine(t *testing.T) {
	var r Record
	took(t, &r, t0, claim("a", exclusive))
	now := claim("n", exclusive)
	now.QueueTTL = 0
	busy(t, &r, t0, now, 0)
	busy(t, &r, t0, claim("b", exclusive), 0)
	busy(t, &r, at(1), claim("c", shared), 1)
	busy(t, &r, at(1), claim("d", shared), 2)
	busy(t, &r, at(2), claim("b", exclusive), 0)
	busy(t, &r, at(2), now, 3)
	if got := line(&r); got != "b c d" {
		t.Fatalf("line %q, want b c d", got)
	}
	if err := r.Release(at(2), "a", nil); err != nil {
		t.Fatal(err)
	}
	busy(t, &r, at(2), claim("d", shared), 2)
	took(t, &r, at(2), claim("b", exclusive))
	if err := r.Release(at(2), "b", nil); err != nil {
		t.Fatal(err)
	}
	took(t, &r, at(2), claim("d", shared)) // c may still come in beside it
	took(t, &r, at(2), claim("c", shared))
	if got := line(&r); got != "" {
		t.Fatalf("line %q, want nobody", got)
	}
}

func TestPlaceRunsOut(t *testing.T) {
	var r Record
	c := claim("a", exclusive)
	c.TTL = time.Hour
	took(t, &r, t0, c)
	busy(t, &r, t0, claim("b", exclusive), 0)     // until 20
	busy(t, &r, at(10), claim("c", exclusive), 1) // until 30
	busy(t, &r, at(20), claim("b", exclusive), 1) // over: joins again, until 40
	if got := line(&r); got != "c b" {
		t.Fatalf("line %q, want c b", got)
	}
	short := claim("b", exclusive)
	short.QueueTTL = sec
	busy(t, &r, at(20), short, 1) // does not shorten
	busy(t, &r, at(30), claim("n", exclusive), 1)
	if got := line(&r); got != "b n" {
		t.Fatalf("line %q, want b n", got)
	}
	r.RemoveWaiter("b")
	r.RemoveWaiter("nobody")
	busy(t, &r, at(30), claim("n", exclusive), 0)
}

func TestRenew(t *testing.T) {
	for _, c := range []struct {
		name    string
		now     int
		ttl     time.Duration
		expires int
		wantTTL time.Duration
	}{
		{"its own TTL", 4, 0, 14, 10 * sec},
		{"a longer one", 4, 30 * sec, 34, 30 * sec},
		{"a shorter one never shortens", 4, sec, 10, sec},
		{"at the last moment", 9, sec, 10, sec},
	} {
		var r Record
		took(t, &r, t0, claim("a", exclusive))
		h, err := r.Renew(at(c.now), "a", c.ttl)
		if err != nil || h.Expires != at(c.expires) || h.TTL != c.wantTTL || h.Fence != 500 {
			t.Errorf("%s: %+v, %v", c.name, h, err)
		}
	}
}

func TestAfterTheEnd(t *testing.T) {
	for name, op := range map[string]func(r *Record, now Time) error{
		"renew":   func(r *Record, now Time) error { _, err := r.Renew(now, "a", 0); return err },
		"release": func(r *Record, now Time) error { return r.Release(now, "a", nil) },
		"revoke":  func(r *Record, now Time) error { _, err := r.Revoke(now, "a", false, ""); return err },
	} {
		var r Record
		wants(t, name+" of nothing", op(&r, t0), backend.ErrLost)
		took(t, &r, t0, claim("a", exclusive))
		wants(t, name+" of an expired hold", op(&r, at(10)), backend.ErrLost)
		took(t, &r, at(10), claim("b", exclusive))
		wants(t, name+" of another's", op(&r, at(10)), backend.ErrLost)
		if len(r.Holders) != 1 || r.Holders[0].Token != "b" {
			t.Errorf("%s: the next holder was harmed: %+v", name, r.Holders)
		}
	}
}

func TestLastRun(t *testing.T) {
	var r Record
	run := func(now Time, token string) {
		t.Helper()
		c := claim(token, exclusive)
		c.Owner = backend.Owner{Kind: backend.Run, Host: "host of " + token}
		took(t, &r, now, c)
	}
	last := func(now Time, host string, ago time.Duration, result *backend.Result) {
		t.Helper()
		want := backend.LastRun{Host: "host of " + host, Ago: ago, Result: result, Tracked: true}
		if got := r.Status("j", now).Last; got == nil || *got != want {
			t.Errorf("last run %+v, want %+v", got, want)
		}
	}
	if r.Status("j", t0).Last != nil {
		t.Error("a new lock has a last run")
	}
	failed := &backend.Result{Took: 3 * sec, ExitCode: 2}
	run(t0, "a")
	if err := r.Release(at(3), "a", failed); err != nil {
		t.Fatal(err)
	}
	last(at(4), "a", 4*sec, failed)
	run(at(4), "b")
	if err := r.Release(at(4), "b", nil); err != nil { // no command ran
		t.Fatal(err)
	}
	last(at(5), "a", 5*sec, failed)
	run(at(5), "c") // crashes
	last(at(6), "a", 6*sec, failed)
	run(at(20), "d")
	last(at(20), "c", 15*sec, nil)
	if _, err := r.Revoke(at(21), "d", true, ""); err != nil {
		t.Fatal(err)
	}
	last(at(21), "d", sec, nil)
	script := claim("script", exclusive) // dlock acquire runs no command
	script.Owner.Kind = backend.Detached
	took(t, &r, at(21), script)
	r.Expire(at(90))
	last(at(90), "d", 70*sec, nil)
}

func TestLastSuccess(t *testing.T) {
	ok, failed := &backend.Result{}, &backend.Result{ExitCode: 1}
	var last *Run
	for _, tt := range []struct {
		start  int
		result *backend.Result
		want   time.Duration // since the last success at 100 s
	}{
		{1, failed, 0},
		{20, ok, 80 * sec},
		{30, failed, 80 * sec},
		{40, nil, 80 * sec},
		{10, ok, 80 * sec},
		{35, ok, 65 * sec}, // it ended after the later run
		{40, failed, 65 * sec},
		{50, ok, 50 * sec},
	} {
		last = last.Add(Run{Start: at(tt.start), Result: tt.result})
		if got := last.Status(at(100)).SinceSuccess(); got != tt.want {
			t.Errorf("after a run at %d s: the last success was %v ago, want %v", tt.start, got, tt.want)
		}
	}
}

func TestRevokeRun(t *testing.T) {
	var r Record
	took(t, &r, t0, claim("abc", exclusive))
	for range 2 {
		h, err := r.Revoke(t0, "ab", false, "")
		if err != nil || !h.Revoked || h.Token != "abc" {
			t.Fatalf("revoked %+v, %v", h, err)
		}
	}
	_, err := r.Renew(t0, "abc", 0)
	wants(t, "renew", err, backend.ErrRevoked)
	if h := took(t, &r, t0, claim("abc", exclusive)); !h.Revoked {
		t.Error("asking again hides that the hold is revoked")
	}
	busy(t, &r, at(9), claim("b", exclusive), 0)
	if err := r.Release(at(9), "abc", nil); err != nil {
		t.Errorf("release of a revoked hold: %v", err)
	}
	took(t, &r, at(9), claim("b", exclusive))
}

func TestRevokeAtOnce(t *testing.T) {
	detached := claim("a", exclusive)
	detached.Owner.Kind = backend.Detached
	for _, c := range []struct {
		name        string
		claim       Claim
		immediately bool
	}{
		{"a run's", claim("a", exclusive), true},
		{"a detached one", detached, false},
	} {
		var r Record
		took(t, &r, t0, c.claim)
		if h, err := r.Revoke(t0, "a", c.immediately, ""); err != nil || h.Token != "a" {
			t.Errorf("%s: revoked %+v, %v", c.name, h, err)
		}
		took(t, &r, t0, claim("b", exclusive))
	}
}

func TestRevokePrefix(t *testing.T) {
	var r Record
	for _, token := range []string{"ab1", "ab2", "c"} {
		took(t, &r, t0, claim(token, shared))
	}
	busy(t, &r, t0, claim("waiter", exclusive), 0)
	for prefix, want := range map[string]error{
		"":       backend.ErrInvalid,
		"ab":     backend.ErrInvalid,
		"ab3":    backend.ErrLost,
		"cc":     backend.ErrLost,
		"waiter": backend.ErrLost,
	} {
		_, err := r.Revoke(t0, prefix, true, "")
		wants(t, "revoke "+prefix, err, want)
	}
	if len(r.Holders) != 3 {
		t.Errorf("%d holders left, want 3", len(r.Holders))
	}
}

func TestFence(t *testing.T) {
	var r Record
	next := func(seed uint64) uint64 {
		c := claim("a", exclusive)
		c.Seed = seed
		h := took(t, &r, t0, c)
		if err := r.Release(t0, "a", nil); err != nil {
			t.Fatal(err)
		}
		return h.Fence
	}
	for _, c := range []struct{ raise, seed, want uint64 }{
		{0, 0, 1},
		{0, 900, 2}, // known, so the seed does not count
		{50, 0, 51},
		{20, 0, 52},
	} {
		r.RaiseFence(c.raise)
		if got := next(c.seed); got != c.want {
			t.Errorf("raised to %d, seed %d: fence %d, want %d", c.raise, c.seed, got, c.want)
		}
	}
	r = Record{}
	if got := next(900); got != 900 {
		t.Errorf("first fence %d, want the seed", got)
	}
}

func TestHugeTimesSaturate(t *testing.T) {
	var r Record
	c := claim("a", exclusive)
	c.TTL = math.MaxInt64
	late := forever - 1000
	if h := took(t, &r, late, c); h.Expires != forever {
		t.Errorf("expires at %d, want the last moment there is", h.Expires)
	}
	c.Token, c.QueueTTL = "b", math.MaxInt64
	busy(t, &r, late, c, 0)
	busy(t, &r, forever-1, c, 0)
	if s := r.Status("x", t0); s.Holders[0].Left != math.MaxInt64/1000*1000 || s.Waiters[0].Waiting != 0 {
		t.Errorf("status %+v", s)
	}
}

func TestStatus(t *testing.T) {
	var r Record
	took(t, &r, t0, claim("a", exclusive))
	busy(t, &r, at(5), claim("b", shared), 0)
	before, _ := json.Marshal(r)

	want := backend.Status{
		Name:    "x",
		Fence:   500,
		Holders: []backend.Holder{r.Holders[0].Status(at(6))},
		Waiters: []backend.Waiter{{Owner: backend.Owner{Kind: backend.Run, User: "b"}, Mode: shared, Waiting: sec}},
	}
	if got := r.Status("x", at(6)); !reflect.DeepEqual(got, want) {
		t.Errorf("status %+v, want %+v", got, want)
	}
	if got := r.Status("x", at(25)); got.Holders != nil || got.Waiters != nil || got.Fence != 500 || got.Last.Ago != 25*sec {
		t.Errorf("status after the end %+v, want nobody and an unfinished run", got)
	}
	if after, _ := json.Marshal(r); string(after) != string(before) {
		t.Errorf("looking changed the record to %s", after)
	}
}

func TestJSONNames(t *testing.T) {
	var r Record
	took(t, &r, t0, claim("a", slots(2)))
	busy(t, &r, t0, claim("b", exclusive), 0)
	const want = `{"fence":500,` +
		`"holders":[{"token":"a","mode":{"kind":"slots","n":2},"owner":{"kind":"run","user":"a"},` +
		`"fence":500,"since":1000000,"ttl":10000000000,"expires":11000000,"tracked":true,"version":1}],` +
		`"queue":[{"token":"b","mode":{"kind":"exclusive"},"owner":{"kind":"run","user":"b"},` +
		`"since":1000000,"ttl":10000000000,"expires":21000000}]}`
	if got, err := json.Marshal(r); err != nil || string(got) != want {
		t.Errorf("stored as %s, %v\nwant %s", got, err, want)
	}
}

func TestAdd(t *testing.T) {
	for _, c := range []struct {
		from Time
		d    time.Duration
		want Time
	}{
		{1000, 0, 1000},
		{1000, time.Millisecond, 2000},
		{1000, 1, 1001}, // rounded up
		{1000, 1001, 1002},
		{forever, 1, forever},
		{forever - 1, time.Hour, forever},
		{1, math.MaxInt64, 1 + math.MaxInt64/1000 + 1},
	} {
		if got := c.from.Add(c.d); got != c.want {
			t.Errorf("%d.Add(%d) = %d, want %d", c.from, c.d, got, c.want)
		}
	}
}

func TestSub(t *testing.T) {
	for _, c := range []struct {
		t, u Time
		want time.Duration
	}{
		{2000, 1000, time.Millisecond},
		{1000, 1000, 0},
		{1000, 2000, 0},
		{1, forever, 0},
		{forever, 1, math.MaxInt64 / 1000 * 1000},
	} {
		if got := c.t.Sub(c.u); got != c.want {
			t.Errorf("%d.Sub(%d) = %d, want %d", c.t, c.u, got, c.want)
		}
	}
}

// A waiter that does not answer keeps its position for a while, but does not keep the others waiting.
func TestLateWaiter(t *testing.T) {
	r := &Record{}
	took(t, r, t0, claim("holder", exclusive))
	busy(t, r, t0, claim("slow", exclusive), 0)
	busy(t, r, t0, claim("next", exclusive), 1)
	if err := r.Release(t0, "holder", nil); err != nil {
		t.Fatal(err)
	}
	if called := r.Call(t0); !slices.Equal(called, []string{"slow"}) {
		t.Errorf("called %q", called)
	}
	busy(t, r, t0, claim("next", exclusive), 1)
	if called := r.Call(at(1)); !slices.Equal(called, []string{"next"}) {
		t.Errorf("called %q after a second without an answer", called)
	}
	took(t, r, at(1), claim("next", exclusive))
	busy(t, r, at(2), claim("slow", exclusive), 0)
	if err := r.Release(at(3), "next", nil); err != nil {
		t.Fatal(err)
	}
	if called := r.Call(at(3)); !slices.Equal(called, []string{"slow"}) {
		t.Errorf("called %q, want the slow waiter again", called)
	}
	took(t, r, at(5), claim("slow", exclusive)) // late again, but nobody was quicker
}

func TestPromotePassesAnExpiredHolder(t *testing.T) {
	var r Record
	took(t, &r, at(0), claim("a", exclusive))
	busy(t, &r, at(0), claim("b", exclusive), 0)
	p := Push{Offer: sec, Reaches: func(string) bool { return true }, Tell: func(string, bool) {}}
	p.Promote(&r, at(11), 1)
	if len(r.Holders) != 1 || r.Holders[0].Token != "b" {
		t.Errorf("holders %+v, want b", r.Holders)
	}
}
