//go:build full && linux

package sweep

import (
	"flag"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/dlock/dlock/testkit/integration"
)

var (
	backends = flag.String("backends", "", "the services to sweep, separated by spaces (default: all)")
	sample   = flag.Uint("sample", 40, "try one point in this many")
	program  = flag.String("dlock", "", "absolute path of the program to test (default: build it)")
)

// TestEachRequest has a subtest SERVICE/SCENARIO/FAULT-REQUEST for each point. They mostly wait, so a throttle limits them
// instead of -parallel.
func TestEachRequest(t *testing.T) {
	integration.Needs(t, "servers and namespaces")
	logging.Disable() // go-redis would log each refused connection while its server starts
	names := chosenServices(t)
	dlock := *program
	if dlock == "" {
		dlock = filepath.Join(t.TempDir(), "dlock")
		if err := integration.Build(dlock, "../.."); err != nil {
			t.Fatal(err)
		}
	}
	var all sync.WaitGroup
	shared, sharedSlow := new(throttle), new(throttle)
	for _, name := range names {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				s := &sweep{service: services[name](t), dlock: dlock, throttle: shared, slowThrottle: sharedSlow}
				s.run(t)
			})
		})
	}
	all.Wait()
}

// sweep tries all points on one service.
type sweep struct {
	service
	dlock        string
	throttle     *throttle
	slowThrottle *throttle // slow points wait much longer, and would take the places of the others

	namespaces                           atomic.Int64
	points, wrong, failedOnce, unreached atomic.Int64
}

func (s *sweep) run(t *testing.T) {
	// The first use creates tables, with requests that no later run sends.
	s.judge(t, func(p *point) { p.must("first", 0, "run", "--wait", "1m", "job", "--", "true") }, fault{}, 0)
	var all sync.WaitGroup
	for name, play := range scenarios {
		all.Go(func() { t.Run(name, func(t *testing.T) { s.runScenario(t, play, faults...) }) })
	}
	for name, play := range slowScenarios {
		all.Go(func() { t.Run(name, func(t *testing.T) { s.runScenario(t, play, slow) }) })
	}
	all.Wait()
	fmt.Printf("%s: %d points, %d wrong, %d failed only once, %d not reached\n",
		t.Name(), s.points.Load(), s.wrong.Load(), s.failedOnce.Load(), s.unreached.Load())
	if s.points.Load() == 0 {
		t.Error("no fault was injected: the run shows nothing")
	}
}

// runScenario counts the victim's requests in a run without a fault, and then tries each fault at each of them.
func (s *sweep) runScenario(t *testing.T, play scenario, faults ...fault) {
	requests := s.judge(t, play, fault{}, 0).requests.Load()
	if t.Failed() {
		return
	}
	var all sync.WaitGroup
	for at := int64(1); at <= requests; at++ {
		for _, f := range faults {
			name := fmt.Sprintf("%s-%d", f.name, at)
			if crc32.ChecksumIEEE([]byte(t.Name()+name))%uint32(max(*sample, 1)) == 0 {
				all.Go(func() { t.Run(name, func(t *testing.T) { s.judge(t, play, f, at) }) })
			}
		}
	}
	all.Wait()
}

// judge tries a point, and fails the test if it is wrong.
func (s *sweep) judge(t *testing.T, play scenario, f fault, at int64) *point {
	throttle := s.throttle
	if f.slow {
		throttle = s.slowThrottle
	}
	throttle.enter()
	defer throttle.leave()
	first := s.try(t, play, f, at)
	if first.hit.Load() {
		s.points.Add(1)
	} else if at > 0 {
		s.unreached.Add(1)
	}
	if len(first.broken) == 0 {
		return first
	}
	last, isWrong := confirm(first, func() *point { return s.try(t, play, f, at) })
	if isWrong {
		s.wrong.Add(1)
		t.Error("\n" + strings.Join(last.transcript, "\n"))
		fmt.Printf("WRONG: %s: %s\n", t.Name(), strings.Join(last.broken, "; "))
	} else {
		s.failedOnce.Add(1)
		fmt.Printf("once: %s: %s\n", t.Name(), strings.Join(first.broken, "; "))
	}
	return last
}

// confirm decides about a point that has broken a promise. It only gets a second try if a busy machine may be to blame.
func confirm(first *point, tryAgain func() *point) (last *point, isWrong bool) {
	if first.inexcusable {
		return first, true
	}
	second := tryAgain()
	repeated := func(promise string) bool { return slices.Contains(second.broken, promise) }
	return second, second.inexcusable || slices.ContainsFunc(first.broken, repeated)
}

func TestOnlyLoadIsForgiven(t *testing.T) {
	steps := map[string]scenario{
		"timeout":    func(p *point) { p.expect(false, "timeout") },
		"overlap":    func(p *point) { p.guarantee(false, "overlap") },
		"lost-alarm": func(p *point) { p.conclude(false, "lost alarm") },
	}
	play := func(names string) *point {
		p := new(point)
		for name := range strings.FieldsSeq(names) {
			steps[name](p)
		}
		return p
	}
	for _, tt := range []struct {
		first, second string
		isWrong       bool
	}{
		{"timeout", "", false},
		{"timeout lost-alarm", "", false},
		{"timeout", "timeout", true},
		{"timeout", "lost-alarm", true},
		{"timeout overlap", "", true},
		{"overlap", "", true},
		{"lost-alarm", "", true},
	} {
		if _, isWrong := confirm(play(tt.first), func() *point { return play(tt.second) }); isWrong != tt.isWrong {
			t.Errorf("%+v: got %v", tt, isWrong)
		}
	}
}
