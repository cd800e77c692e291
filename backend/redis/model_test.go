//go:build testall

package redis

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// TestScriptsFollowTheModel runs random operations on one lock against the scripts and
// against package record, and compares every answer, message and state. Time is real:
// the model is told the server's, and a history ends when an operation comes so close
// to an expiry that the two may rightly differ.
func TestScriptsFollowTheModel(t *testing.T) {
	const parallel = 24
	histories := 8
	if os.Getenv("DLOCK_FULL") != "" {
		histories = 200
	}
	server := redistest.Start(t)
	var total stats
	backendtest.Eventually(t, "offers, expiries, foreign holds and evicted pauses", func() bool { // one round is enough, unless the machine is slow
		seed := uint64(time.Now().UnixNano())
		t.Logf("seed %d", seed)
		if failure := runHistories(t, server.Addr(), seed, parallel, histories, &total); failure != "" {
			t.Fatal(failure)
		}
		return total.offers.Load() > 0 && total.expiries.Load() > 0 && total.foreign.Load() > 0 && total.evictedPauses.Load() > 0
	})
	t.Logf("%d operations, %d offers, %d holds by asking, %d expiries, %d foreign holds, %d deletions, %d of them of a pause",
		total.ops.Load(), total.offers.Load(), total.grants.Load(), total.expiries.Load(), total.foreign.Load(), total.deletions.Load(), total.evictedPauses.Load())
}

// runHistories runs histories of one seed until one fails, and returns its failure.
func runHistories(t *testing.T, addr string, seed uint64, parallel, each int, total *stats) string {
	var failure atomic.Pointer[string]
	var all sync.WaitGroup
	for p := range parallel {
		all.Go(func() {
			for i := range each {
				h := newHistory(t, addr, rand.New(rand.NewPCG(seed, uint64(p*each+i))), total)
				h.run(80)
				h.close()
				if h.failure != "" {
					failure.CompareAndSwap(nil, &h.failure)
				}
				if failure.Load() != nil {
					return
				}
			}
		})
	}
	all.Wait()
	if f := failure.Load(); f != nil {
		return *f
	}
	return ""
}

// TestTheModelFindsWrongScripts breaks the scripts in one way at a time. The comparison with the model must find each
// mistake, or it proves nothing. Each run takes the same three of them, and "make full" all.
func TestTheModelFindsWrongScripts(t *testing.T) {
	// Not at the same time as other tests, since it changes the scripts.
	server := redistest.Start(t)
	always := []string{"a release wakes nobody", "newcomers pass the queue", "a release ignores the token"}
	for what, m := range map[string]struct{ old, new string }{
		"a release wakes nobody":                {"if record and (waiting or old_queue) then promote() end", ""},
		"a full lease instead of an offer":      {"math.min(tonumber(ttl), OFFER), 'offered'", "tonumber(ttl), '-'"},
		"ended shared holders stay":             {"grouped and now or '+inf'", "grouped and 0 or '+inf'"},
		"one slot too many":                     {"count < tonumber", "count <= tonumber"},
		"newcomers pass the queue":              {"waiters == 0 and admits(mode)", "admits(mode)"},
		"a renewal shortens":                    {"ms > time_left() or exact and value == token", "true"},
		"shared holders last as the shortest":   {"redis.call('zrange', HOLDERS, -1, -1, 'withscores')", "redis.call('zrange', HOLDERS, 0, 0, 'withscores')"},
		"a release ignores the token":           {"if value == token then return held == 'exclusive' and load_record(token) or '' end", "if held == 'exclusive' then return holder end"},
		"a fencing token stands still":          {"(tonumber(fence) or 0) + 1", "tonumber(fence) or clock + 1"},
		"an unreachable waiter is removed":      {"math.min(tonumber(till), now + UNREACHED)", "0"},
		"waiters do not expire":                 {"<= now then\n      remove_waiter", "< 0 then\n      remove_waiter"},
		"the last waiter is the first to go":    {"redis.call('lindex', QUEUE, at)", "redis.call('lindex', QUEUE, -1 - at)"},
		"a crashed run is forgotten":            {"if holder and holder ~= '' then\n    remember(crashed(holder))", "if holder and holder ~= '' then"},
		"a fast take misses a crash":            {"(holder or '') == '' and micros", "micros"},
		"a fast take passes the queue":          {"simple - ARGV[2] > time[1] * 1000", "true"},
		"a fast release wakes nobody":           {"(simple or '0') ~= '0'", "true"},
		"an older run replaces the last run":    {"then run, other = other, run end", "then end"},
		"a failed run hides the last success":   {"if success(other) > success(run)", "if false"},
		"an eviction ends a pause":              {"value = evicted or value", "evicted, left = nil, nil"},
		"an expired pause comes back":           {"till > now and is_lasting() then return string.match(holder, '^%S+'), till - now", "is_lasting() then return string.match(holder, '^%S+'), math.abs(till - now) + 1"},
		"a pause needs no history":              {"till > now and is_lasting()", "till > now"},
		"a run outlasts its key":                {"exclusive %d+ detached ", "exclusive %d+ "},
		"a fast release hides the last success": {"string.find(ARGV[2], ':0 ', 1, true)", "true"},
	} {
		if !strings.Contains(sourceOf(takeScript)+sourceOf(releaseScript), m.old) {
			t.Fatalf("%s: no script contains %q", what, m.old)
		}
		if !slices.Contains(always, what) && os.Getenv("DLOCK_FULL") == "" {
			continue
		}
		t.Run(what, func(t *testing.T) {
			for _, s := range allScripts {
				right, wrong := *s, redis.NewScript(strings.Replace(sourceOf(*s), m.old, m.new, 1))
				*s = func() *redis.Script { return wrong }
				defer func() { *s = right }()
			}
			for seed := range uint64(20) {
				if runHistories(t, server.Addr(), seed, 24, 8, new(stats)) != "" {
					return
				}
			}
			t.Error("the model did not find it")
		})
	}
}

// stats counts what the histories went through.
type stats struct{ ops, offers, grants, expiries, foreign, deletions, evictedPauses atomic.Int64 }

// history is one lock, in Redis and in the model.
type history struct {
	t          *testing.T
	random     *rand.Rand
	b          *Backend
	name       string
	keys       lockKeys
	sub        *redis.PubSub
	rec        record.Record
	subscribed map[string]bool
	tokens     []string
	modes      []backend.Mode
	kinds      map[string]backend.OwnerKind
	lasting    bool     // the lock has a history that doesn't expire
	pause      uint64   // the fencing token of the last pause, which outlasts its key
	told       []string // messages that the model sent in this operation
	log        []string
	stats      *stats
	slowest    time.Duration // the longest call since the lock was last free
	margin     time.Duration // how far the server and the model may differ in this call
	over       bool          // an expiry was too close, or it failed

	failure string // the first one
}

func newHistory(t *testing.T, addr string, random *rand.Rand, s *stats) *history {
	h := &history{
		t: t, random: random, name: uuid.NewString(), stats: s,
		b:          New(Options{Namespace: "model", Addrs: []string{addr}}),
		subscribed: map[string]bool{}, kinds: map[string]backend.OwnerKind{},
		modes: []backend.Mode{
			{Kind: backend.Exclusive}, {Kind: backend.Exclusive}, {Kind: backend.Shared}, {Kind: backend.Slots, N: 2}, {Kind: backend.Slots, N: 3},
		},
	}
	h.keys, _ = h.b.keys(h.name, "")
	h.sub = h.b.client().Subscribe(t.Context(), h.marker())
	h.confirm()
	if random.IntN(2) == 0 {
		h.keepHistory()
	}
	for range 5 {
		token := uuid.NewString()
		h.tokens = append(h.tokens, token)
		h.kinds[token] = backend.Run
		if random.IntN(3) == 0 {
			h.kinds[token] = backend.Detached
		}
		if random.IntN(4) > 0 {
			h.setSubscribed(token, true)
		}
	}
	return h
}

// keepHistory makes the lock that of a periodic job.
func (h *history) keepHistory() {
	h.lasting = true
	if _, err := schedule.SwapAlarms(h.t.Context(), h.b, h.name, nil, []byte("{}")); err != nil {
		h.fail("history: %v", err)
	}
}

func (h *history) close() {
	h.sub.Close()
	h.b.Close()
}

func (h *history) marker() string { return "marker:" + h.name }

// confirm reads until the server has confirmed the last change of the subscriptions.
func (h *history) confirm() {
	for {
		msg, err := h.sub.Receive(h.t.Context())
		if err != nil {
			h.fail("receive: %v", err)
			return
		}
		if _, ok := msg.(*redis.Subscription); ok {
			return
		}
	}
}

func (h *history) run(steps int) {
	ops := []func(){
		h.take, h.take, h.take, h.wait, h.wait, h.wait, h.renew, h.renew, h.release, h.release,
		h.withdraw, h.revoke, h.foreign, h.remove, h.subscribe, h.subscribe, h.pass, h.pass, h.pass,
	}
	switch h.random.IntN(8) {
	case 0: // one job that runs again and again, which the short scripts serve
		h.tokens, ops = h.tokens[:1], []func(){h.take, h.release}
	case 1: // three or more holders at once, which mixed modes almost never reach
		h.modes, ops = []backend.Mode{{Kind: backend.Shared}}, []func(){h.take, h.take, h.take, h.renew, h.release, h.pass}
	case 2: // a job and its pause on a full server
		h.tokens, h.modes = h.tokens[:2], h.modes[:1]
		h.kinds[h.tokens[0]] = backend.Detached
		ops = append(ops, h.take, h.renew, h.evict, h.evict, h.evict, h.evict)
	}
	for range steps {
		h.told = nil
		ops[h.random.IntN(len(ops))]()
		if h.over {
			return
		}
		h.stats.ops.Add(1)
		h.compare()
		if h.over {
			return
		}
	}
}

func (h *history) fail(format string, args ...any) {
	h.over = true
	if h.failure == "" {
		h.failure = fmt.Sprintf("%s\nhistory:\n%s", fmt.Sprintf(format, args...), strings.Join(h.log, "\n"))
	}
}

func (h *history) token() string { return h.tokens[h.random.IntN(len(h.tokens))] }
func (h *history) ms(from, to int) time.Duration {
	return time.Duration(from+h.random.IntN(to-from)) * time.Millisecond
}

// call runs a script and returns its reply and the server's time, at which it ran.
func (h *history) call(s script, token string, args ...any) (reply, record.Time, uint64) {
	k, _ := h.b.keys(h.name, token)
	sent := boottime.Now()
	r, err := h.b.run(h.t.Context(), s, k, args...)
	if err != nil {
		h.fail("%v: %v", args, err)
		return nil, 0, 0
	}
	micros := uint64(decodeResult(r).now)
	if micros == 0 { // a fast release does not ask for the time
		micros = uint64(h.b.client().Time(h.t.Context()).Val().UnixMicro())
	}
	took := boottime.Now().Sub(sent)
	h.log = append(h.log, fmt.Sprintf("%d %v -> %v", micros/1000, args, r))
	return r, h.at(micros, took), micros
}

// owner returns the owner of a token. Its host shows whose run is the last one.
func (h *history) owner(token string) backend.Owner {
	return backend.Owner{Kind: h.kinds[token], Host: token[:8]}
}

// at returns the time as the scripts see it, in whole milliseconds. It ends the history if an expiry is within the
// margin. A script reads the clock several times, and the server may be descheduled in between. That can happen in this
// call, and in the call that set the expiry.
func (h *history) at(micros uint64, took time.Duration) record.Time {
	now := record.Time(micros / 1000 * 1000)
	if len(h.rec.Holders) == 0 {
		h.slowest = 0
	}
	h.margin = 6*time.Millisecond + took + h.slowest
	h.slowest = max(h.slowest, took)
	ends := func(e record.Time) bool { return e != 0 && e.Sub(now)+now.Sub(e) < h.margin }
	if slices.ContainsFunc(h.rec.Holders, func(o record.Holder) bool { return ends(o.Expires) }) ||
		slices.ContainsFunc(h.rec.Queue, func(w record.Waiter) bool { return ends(w.Expires) }) {
		h.over = true
	}
	before := len(h.rec.Holders)
	h.push().Expire(&h.rec, now)
	h.stats.expiries.Add(int64(before - len(h.rec.Holders)))
	return now
}

func (h *history) push() record.Push {
	return record.Push{
		Offer: 2 * time.Second, Unreached: 2 * time.Second,
		Reaches: func(token string) bool { return h.subscribed[token] },
		Tell: func(token string, offered bool) {
			kind := "wait"
			if offered {
				kind = "granted"
				h.stats.offers.Add(1)
			}
			h.told = append(h.told, kind+" "+token)
		},
	}
}

func (h *history) take() { h.claim(0) }
func (h *history) wait() { h.claim(h.ms(60, 400)) }

func (h *history) claim(queueTTL time.Duration) {
	token, ttl := h.token(), h.ms(60, 400)
	m := h.modes[h.random.IntN(len(h.modes))]
	a, err := h.b.newAcquisition(backend.Request{
		Name: h.name, Token: token, Mode: m, TTL: ttl, Owner: h.owner(token), Detached: h.kinds[token] == backend.Detached,
	})
	if err != nil {
		h.fail("%v", err)
		return
	}
	a.stay = queueTTL
	raw, now, micros := h.call(takeScript, token, a.args()...)
	r := decodeTake(raw)
	if h.over {
		return
	}
	held := h.holder(token) != nil
	queued := slices.ContainsFunc(h.rec.Queue, func(w record.Waiter) bool { return w.Token == token })
	c := record.Claim{Token: token, Mode: m, Owner: h.owner(token), TTL: ttl, Leased: true, Seed: micros, QueueTTL: queueTTL}
	got, err := h.push().Take(&h.rec, now, c)
	if held && err == nil { // asked again, which is a renewal too
		got, err = h.renewModel(now, token, ttl)
	}
	busy := (*backend.BusyError)(nil)
	switch {
	case err == nil:
		h.stats.grants.Add(1)
		if h.lasting && m.Kind == backend.Exclusive && h.kinds[token] == backend.Detached {
			h.pause = got.Fence
		}
		h.expect("held", r.status)
		h.expect(got.Fence, r.fence)
		h.near(got.Expires.Sub(now), r.left)
	case errors.As(err, &busy):
		h.expect("busy", r.status)
		if queueTTL == 0 && !queued { // dead waiters do not count
			busy.Ahead = len(slices.DeleteFunc(slices.Clone(h.rec.Queue), func(w record.Waiter) bool { return w.Expires <= now || !h.subscribed[w.Token] }))
		}
		h.expect(busy.Ahead, r.ahead)
		if queueTTL == 0 {
			h.expect(len(busy.Holders), len(r.leases))
		}
	case errors.Is(err, backend.ErrDenied):
		h.expect("unreached", r.status)
	default:
		h.refused(err, raw)
	}
}

func (h *history) renewModel(now record.Time, token string, ttl time.Duration) (got record.Holder, err error) {
	err = h.withoutQueue(func(r *record.Record) (err error) {
		got, err = r.Renew(now, token, ttl)
		return err
	})
	return got, err
}

// withoutQueue changes the holders of the model. The operations of package record also remove expired waiters, but in
// Redis these stay until they reach the front of the queue.
func (h *history) withoutQueue(change func(*record.Record) error) error {
	queue := h.rec.Queue
	h.rec.Queue = nil
	err := change(&h.rec)
	h.rec.Queue = queue
	return err
}

// holder returns the holder with this token in the model, or nil.
func (h *history) holder(token string) *record.Holder {
	if i := slices.IndexFunc(h.rec.Holders, func(o record.Holder) bool { return o.Token == token }); i >= 0 {
		return &h.rec.Holders[i]
	}
	return nil
}

func (h *history) renew() {
	token, ttl := h.token(), h.ms(60, 400)
	if o := h.holder(token); o != nil && h.random.IntN(2) == 0 {
		ttl = o.TTL
	}
	raw, now, _ := h.call(renewScript, token, token, h.name, ttl.Milliseconds())
	r := decodeRenew(raw)
	if h.over {
		return
	}
	// With an unchanged TTL, the script cuts the lease of an exclusive run to it, in case the clock was set back.
	if o := h.holder(token); o != nil && o.TTL == ttl && !o.Revoked && o.Mode.Kind == backend.Exclusive && o.Owner.Kind == backend.Run {
		o.Expires = now.Add(ttl)
	}
	got, err := h.renewModel(now, token, ttl)
	if err != nil {
		h.refused(err, raw)
		return
	}
	h.expect(got.Fence, r.fence)
	h.near(got.Expires.Sub(now), r.left)
}

func (h *history) release() {
	token := h.token()
	var ran *backend.Result
	if h.kinds[token] == backend.Run && h.random.IntN(2) == 0 {
		ran = &backend.Result{Took: h.ms(1, 1000), ExitCode: h.random.IntN(3)}
	}
	var fence uint64
	if o := h.holder(token); o != nil {
		fence = o.Fence
	}
	raw, now, micros := h.call(releaseScript, token, token, runText(fence, h.owner(token).Host, ran))
	r := decodeResult(raw)
	if h.over {
		return
	}
	if err := h.withoutQueue(func(r *record.Record) error { return r.Release(now, token, ran) }); err != nil {
		h.refused(err, raw)
		return
	}
	h.expect("done", r.status)
	h.push().Promote(&h.rec, now, micros)
}

func (h *history) withdraw() {
	token := h.token()
	_, now, micros := h.call(withdrawScript, token, token)
	if h.over {
		return
	}
	h.rec.RemoveWaiter(token)
	_ = h.withoutQueue(func(r *record.Record) error { return r.Release(now, token, nil) }) // whichever it was
	h.push().Promote(&h.rec, now, micros)
}

func (h *history) revoke() {
	token, immediately := h.token(), h.random.IntN(3) == 0
	flag := "0"
	if immediately {
		flag = "1"
	}
	raw, now, micros := h.call(revokeScript, "", token[:8], flag, `""`)
	r := decodeRevoke(raw)
	if h.over {
		return
	}
	before, last := len(h.rec.Holders), h.rec.Last
	if len(h.rec.Holders) == 1 && h.rec.Holders[0].Owner.Kind == backend.Foreign {
		h.expect("foreign", r.status)
		return
	}
	var got record.Holder
	err := h.withoutQueue(func(r *record.Record) (err error) {
		got, err = r.Revoke(now, token[:8], immediately, "")
		return err
	})
	if err != nil {
		h.refused(err, raw)
		return
	}
	h.expect(got.Token, r.revoked.holder(r.now).Token)
	if len(h.rec.Holders) < before {
		if got.Offered { // nothing ran
			h.rec.Last = last
		}
		h.push().Promote(&h.rec, now, micros)
		return
	}
	for i := range h.rec.Holders { // a revoked offer counts as a run if its holder never answers
		h.rec.Holders[i].Offered = h.rec.Holders[i].Offered && !h.rec.Holders[i].Revoked
	}
}

// foreign lets a program that knows nothing of us take the lock.
func (h *history) foreign() {
	ttl := h.ms(60, 200)
	h.call(inspectScript, "")
	before := len(h.rec.Holders)
	ok, err := h.b.client().SetNX(h.t.Context(), h.keys[keyLock], "somebody", ttl).Result()
	if err != nil {
		h.fail("SET NX: %v", err)
		return
	}
	h.call(inspectScript, "")
	if h.over = h.over || len(h.rec.Holders) != before; h.over {
		return // a hold ended about when SET ran
	}
	h.log = append(h.log, fmt.Sprintf("foreign %v", ok))
	if ok && h.isPaused() { // it can't see an evicted pause, and the model has no room for both
		h.over = true
		return
	}
	h.expect(len(h.rec.Holders) == 0, ok)
	if ok {
		h.stats.foreign.Add(1)
		h.rec.Holders = []record.Holder{{
			Mode: backend.Mode{Kind: backend.Exclusive}, Owner: backend.Owner{Kind: backend.Foreign}, Expires: h.expiry(),
		}}
	}
}

// expiry is when the key ends, by the server's word.
func (h *history) expiry() record.Time {
	at, err := h.b.client().PExpireTime(h.t.Context(), h.keys[keyLock]).Result()
	if err != nil {
		h.fail("PEXPIRETIME: %v", err)
	}
	if at < 0 {
		h.over = true // it has ended already
	}
	return record.Time(at.Milliseconds()) * 1000
}

// isPaused reports whether the holder is an exclusive dlock acquire on a lock with a lasting history.
func (h *history) isPaused() bool {
	return len(h.rec.Holders) == 1 && h.pause != 0 && h.rec.Holders[0].Fence == h.pause
}

// remove sometimes deletes the lock, as somebody might by hand.
func (h *history) remove() {
	if h.random.IntN(3) == 0 {
		h.evict()
	}
}

// evict deletes the key of the lock. That ends every lease but a pause.
func (h *history) evict() {
	if err := h.b.client().Del(h.t.Context(), h.keys[keyLock]).Err(); err != nil {
		h.fail("DEL: %v", err)
	}
	h.stats.deletions.Add(1)
	h.log = append(h.log, "DEL")
	if h.isPaused() {
		h.stats.evictedPauses.Add(1)
		return
	}
	h.rec.Holders = slices.DeleteFunc(h.rec.Holders, func(o record.Holder) bool { return o.Offered })
	h.rec.RemoveCrashed(func(record.Holder) bool { return true })
}

// subscribe begins or ends the subscription of a token.
func (h *history) subscribe() {
	token := h.token()
	h.setSubscribed(token, !h.subscribed[token])
}

func (h *history) setSubscribed(token string, subscribed bool) {
	change := h.sub.Subscribe
	if !subscribed {
		change = h.sub.Unsubscribe
	}
	if err := change(h.t.Context(), h.keys.channel(token)); err != nil {
		h.fail("subscribe: %v", err)
		return
	}
	h.confirm()
	h.subscribed[token] = subscribed
	h.log = append(h.log, fmt.Sprintf("%s subscribed: %v", token, h.subscribed[token]))
}

// pass lets time pass.
func (h *history) pass() { time.Sleep(h.ms(1, 150)) }

// compare holds messages and state against the model.
func (h *history) compare() {
	for i, o := range h.rec.Holders { // the scripts compare runs by their fencing tokens, which are more exact
		h.rec.Holders[i].Since = record.Time(o.Fence)
	}
	h.expect(strings.Join(h.told, "\n"), strings.Join(h.received(), "\n"))
	raw, now, _ := h.call(inspectScript, "")
	r := decodeInspect(raw)
	// The model has no gaps for other programs.
	if err := h.b.client().HDel(h.t.Context(), h.keys[keyState], "foreign").Err(); err != nil {
		h.fail("HDEL: %v", err)
	}
	if h.over {
		return
	}
	h.expect(h.rec.Fence, r.fence)
	h.expect(lastText(h.rec.Last.Status(now)), lastText(r.last))
	h.expect(h.modelHolders(), h.realHolders(r))
	for _, o := range h.rec.Holders {
		holders := holdersOf(r.leases, r.now)
		if i := slices.IndexFunc(holders, func(real backend.Holder) bool { return real.Token == o.Token }); i >= 0 {
			h.near(o.Expires.Sub(now), holders[i].Left)
		}
	}
	h.compareQueue()
}

func lastText(run *backend.LastRun) string {
	if run == nil {
		return "none"
	}
	return runText(0, run.Host, run.Result) + run.Host + run.AfterSuccess.String()
}

// received returns what was published to the tokens since the last operation.
func (h *history) received() []string {
	if err := h.b.client().Publish(h.t.Context(), h.marker(), "end").Err(); err != nil {
		h.fail("PUBLISH: %v", err)
	}
	var all []string
	for {
		msg, err := h.sub.Receive(h.t.Context())
		if err != nil {
			h.fail("receive: %v", err)
			return nil
		}
		m, ok := msg.(*redis.Message)
		switch {
		case !ok:
		case m.Channel == h.marker():
			return all
		case m.Payload != testMessage:
			kind := "wait"
			if m.Payload == "granted" {
				kind = m.Payload
			}
			all = append(all, kind+" "+m.Channel[len(m.Channel)-36:])
		}
	}
}

func (h *history) modelHolders() string {
	var list []string
	for _, o := range h.rec.Holders {
		list = append(list, fmt.Sprint(o.Token, o.Mode, o.Fence, o.Owner.Kind, o.Revoked, o.Offered))
	}
	slices.Sort(list)
	return strings.Join(list, "\n")
}

func (h *history) realHolders(r inspectResult) string {
	var list []string
	for i, o := range holdersOf(r.leases, r.now) {
		offered := r.leases[i].flag == "offered"
		list = append(list, fmt.Sprint(o.Token, o.Mode, o.Fence, o.Owner.Kind, o.Revoked, offered))
	}
	slices.Sort(list)
	return strings.Join(list, "\n")
}

// compareQueue compares the waiters, and when they expire.
func (h *history) compareQueue() {
	var real, want []string
	for _, token := range h.b.client().LRange(h.t.Context(), h.keys[keyQueue], 0, -1).Val() {
		end, _, _ := strings.Cut(h.b.client().HGet(h.t.Context(), h.keys[keyState], "w:"+token).Val(), " ")
		real = append(real, token+" "+end)
	}
	for _, w := range h.rec.Queue {
		want = append(want, fmt.Sprint(w.Token, " ", w.Expires/1000))
	}
	h.expect(strings.Join(want, "\n"), strings.Join(real, "\n"))
}

// refused compares what was refused.
func (h *history) refused(err error, r reply) {
	got := decodeResult(r).refusal()
	for _, kind := range []error{backend.ErrLost, backend.ErrRevoked, backend.ErrInvalid} {
		if errors.Is(err, kind) {
			if !errors.Is(got, kind) {
				h.fail("model: %v; Redis: %v", err, r)
			}
			return
		}
	}
	h.fail("model: %v; Redis: %v", err, r)
}

// near compares the time that is left of a lease.
func (h *history) near(want, got time.Duration) {
	if (want - got).Abs() > h.margin {
		h.fail("model: %v left; Redis: %v", want, got)
	}
}

func (h *history) expect(want, got any) {
	if want != got {
		h.fail("model:\n%v\nRedis:\n%v", want, got)
	}
}
