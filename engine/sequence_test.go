package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/engine/acquire"
	"github.com/dlock/dlock/engine/schedule"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// build is a run with a number, or without one if that is 0.
type build struct {
	number    int
	flag      string        // "replace", "supersede" or ""
	asks      time.Duration // since the beginning of the test
	slow      time.Duration // between the grant and the start
	needs     time.Duration
	cancelled time.Duration // after it has asked, if it still waits
	delay     time.Duration // of each request for the record
	limit     int           // --max-waiters
}

func (b build) request(pid int) backend.Request {
	req := request(pid, backend.Run)
	req.Owner.Ordered = b.flag != ""
	req.Owner.Replaces = b.flag == "replace"
	if b.number != 0 {
		req.Owner.Sequence = strconv.Itoa(b.number)
	}
	return req
}

// play returns how the build has ended.
func (b build) play(t *testing.T, server *memorytest.Server, pid int, started func()) string {
	time.Sleep(b.asks)
	s, link := connect(server)
	link.delay = b.delay
	ctx := t.Context()
	if b.cancelled > 0 {
		ctx = cancelAfter(t, b.cancelled)
	}
	taken, err := ask(t, s, b.request(pid), acquire.Options{MaxWaiters: b.limit}).Take(ctx)
	if err == nil {
		defer Undo(taken)
		time.Sleep(b.slow)
		err = taken[0].Sequence.Claim(t.Context())
	}
	_, replaced := errors.AsType[*acquire.ReplacedError](err)
	_, outdated := errors.AsType[*schedule.OutdatedError](err)
	_, full := errors.AsType[*acquire.QueueFullError](err)
	switch {
	case full:
		return "full"
	case replaced:
		return "left"
	case outdated:
		return "outdated"
	case errors.Is(err, context.Canceled):
		return "cancelled"
	case err != nil:
		return err.Error()
	}
	started()
	select {
	case <-time.After(b.needs):
		return "done"
	case <-taken[0].Context().Done():
		return "stopped"
	}
}

// playAll returns the numbers in the order of their starts, and how each build has ended.
func playAll(t *testing.T, builds []build) (starts []int, ends []string) {
	ends = make([]string, len(builds))
	virtualtime.Test(t, func(t *testing.T) {
		server := &memorytest.Server{Latency: time.Millisecond}
		var all sync.WaitGroup
		var mu sync.Mutex
		for i, b := range builds {
			all.Go(func() {
				ends[i] = b.play(t, server, i+1, func() {
					mu.Lock()
					defer mu.Unlock()
					starts = append(starts, b.number)
				})
			})
		}
		all.Wait()
	})
	return starts, ends
}

func TestNumbersDecideWhichRunIsNewer(t *testing.T) {
	const s, long = time.Second, time.Minute
	holder := build{number: 9, needs: long}
	for name, c := range map[string]struct {
		builds []build
		want   string
	}{
		"a lower one comes later":   {[]build{{number: 10}, {number: 9, asks: s}, {number: 10, asks: 2 * s}}, "done outdated done"},
		"a rollback keeps the mark": {[]build{{number: 42}, {asks: s}, {number: 41, asks: 2 * s}}, "done done outdated"},
		"a lower one does not wait": {[]build{{number: 42, needs: long}, {number: 41, asks: s, cancelled: s}}, "done outdated"},
		"a higher one supersedes":   {[]build{holder, {number: 41, flag: "supersede", asks: s}, {number: 42, flag: "supersede", asks: 2 * s}}, "done left done"},
		"a lower one does not":      {[]build{holder, {number: 42, flag: "supersede", asks: s}, {number: 41, flag: "supersede", asks: 2 * s}}, "done done outdated"},
		"equal numbers":             {[]build{holder, {number: 42, flag: "supersede", asks: s}, {number: 42, flag: "supersede", asks: 2 * s}}, "done left done"},
		"a rollback supersedes":     {[]build{holder, {number: 42, flag: "supersede", asks: s}, {flag: "supersede", asks: 2 * s}}, "done left done"},
		"the higher one is cancelled": {
			[]build{holder, {number: 42, flag: "supersede", asks: s, cancelled: 9 * s}, {number: 41, flag: "replace", asks: 2 * s}}, "done cancelled done",
		},
		"a higher one replaces":     {[]build{holder, {number: 42, flag: "replace", asks: s}}, "stopped done"},
		"a lower one stops nothing": {[]build{{number: 42, needs: long}, {number: 41, flag: "replace", asks: s}}, "done outdated"},
		"a higher one replaces one that has yielded": {[]build{
			{number: 40, slow: 9 * s, needs: long}, {number: 42, flag: "replace", asks: s},
			{number: 41, flag: "replace", asks: 2 * s, needs: long}, {number: 43, flag: "replace", asks: 3 * s},
		}, "stopped left stopped done"},
		"a lower one spares a holder that has not stored its number": {
			[]build{{number: 42, slow: 5 * s, needs: long}, {number: 41, flag: "replace", asks: s}}, "done outdated",
		},
	} {
		if _, ends := playAll(t, c.builds); strings.Join(ends, " ") != c.want {
			t.Errorf("%s: %q, want %s", name, ends, c.want)
		}
	}
}

func TestLowerNumbersDoNotFillTheQueue(t *testing.T) {
	for name, c := range map[string]struct {
		cancelled, waiting int
		flag, want         string
	}{
		"a lower one waits":   {42, 41, "supersede", "done"},
		"with --replace":      {42, 41, "replace", "done"},
		"both have yielded":   {45, 41, "supersede", "done"},
		"an equal one waits":  {45, 43, "supersede", "full"},
		"a higher one waits":  {45, 44, "supersede", "full"},
		"without --supersede": {42, 41, "", "full"},
	} {
		_, ends := playAll(t, []build{
			{needs: 5 * time.Minute},
			{number: c.cancelled, flag: "supersede", asks: time.Second, cancelled: time.Second},
			{number: c.waiting, flag: "supersede", asks: 5 * time.Second},
			{number: 43, flag: c.flag, asks: 5500 * time.Millisecond, limit: 1},
		})
		if ends[3] != c.want {
			t.Errorf("%s: %q, want %s for build 43", name, ends, c.want)
		}
	}
}

func TestRandomBuildsNeverGoBack(t *testing.T) {
	for seed := range uint64(400) {
		random := rand.New(rand.NewPCG(seed, 78))
		within := []time.Duration{5 * time.Millisecond, 50 * time.Millisecond, 5 * time.Second}[seed%3]
		upTo := func(d time.Duration) time.Duration { return 1 + time.Duration(random.Int64N(int64(d))) }
		builds, cancels := make([]build, 6), seed%4 == 0
		for i := range builds {
			builds[i] = build{
				number: 7 + i, flag: []string{"", "supersede", "replace"}[random.IntN(3)],
				asks: upTo(within), slow: upTo(within / 5), needs: upTo(20 * time.Second), delay: upTo(3 * time.Millisecond),
			}
			if cancels && random.IntN(2) == 0 {
				builds[i].cancelled = upTo(2 * within)
			}
		}
		starts, ends := playAll(t, builds)
		if !slices.IsSorted(starts) || (!cancels && ends[5] != "done") {
			t.Fatalf("seed %d: %v have started, and the ends are %q\n%+v", seed, starts, ends, builds)
		}
	}
}

func takeNumber(t *testing.T, s *Service, number int) Lock {
	t.Helper()
	return take(t, s, build{number: number}.request(number))
}

func highest(t *testing.T, s *Service) schedule.Number {
	t.Helper()
	list, err := s.Inspect(t.Context(), "j")
	check(t, err)
	return schedule.HighestNumber(list[0].Period)
}

func TestNumberOfARunThatDidNotStart(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s, _ := connect(&memorytest.Server{})
		claim := func(number int) Lock {
			l := takeNumber(t, s, number)
			check(t, l.Sequence.Claim(t.Context()))
			Undo([]Lock{l})
			return l
		}
		claim(40)
		claim(42).Sequence.Undo(t.Context())
		if got := highest(t, s); got != "40" {
			t.Errorf("the highest number is %s, although 42 did not start", got)
		}
		late := claim(42)
		claim(42)
		late.Sequence.Undo(t.Context())
		if got := highest(t, s); got != "42" {
			t.Errorf("the highest number is %s, although another 42 has started", got)
		}
	})
}

func TestNumberThatCannotBeStored(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s, link := connect(&memorytest.Server{})
		l := takeNumber(t, s, 42)
		defer Undo([]Lock{l})
		link.down.Store(true)
		if err := l.Sequence.Claim(t.Context()); !errors.Is(err, backend.ErrUnavailable) {
			t.Errorf("the run may start: %v", err)
		}
	})
}

// recordCounter counts the requests for the record.
type recordCounter struct {
	fullBackend
	requests []string
}

func (c *recordCounter) LoadPeriod(ctx context.Context, name string) (backend.PeriodRecord, error) {
	c.requests = append(c.requests, "load")
	return c.fullBackend.LoadPeriod(ctx, name)
}

func (c *recordCounter) SwapPeriod(ctx context.Context, name string, old backend.PeriodRecord, text []byte, keep time.Duration) (bool, error) {
	c.requests = append(c.requests, fmt.Sprintf("keep for %d days", keep/(24*time.Hour)))
	return c.fullBackend.SwapPeriod(ctx, name, old, text, keep)
}

func TestOnlyARunWithANumberAsksForTheRecord(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &memorytest.Server{}
		for _, c := range []struct {
			number int
			want   []string
		}{{42, []string{"load", "load", "keep for 800 days"}}, {0, nil}} {
			counter := &recordCounter{fullBackend: server.Open("").(fullBackend)}
			l := takeNumber(t, Open(counter), c.number)
			check(t, l.Sequence.Claim(t.Context()))
			Undo([]Lock{l})
			if !slices.Equal(counter.requests, c.want) {
				t.Errorf("number %d: %q, want %q", c.number, counter.requests, c.want)
			}
		}
	})
}
