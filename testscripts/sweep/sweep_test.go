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

	"github.com/dlock/dlock/internal/integration"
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

// judge fails the test if a point breaks the same promise twice, since a busy machine can break a time limit once.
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
	second := s.try(t, play, f, at)
	repeated := func(promise string) bool { return slices.Contains(second.broken, promise) }
	verdict := "once"
	if slices.ContainsFunc(first.broken, repeated) {
		verdict = "WRONG"
		s.wrong.Add(1)
		t.Error("\n" + strings.Join(first.transcript, "\n"))
	} else {
		s.failedOnce.Add(1)
	}
	fmt.Printf("%s: %s: %s\n", verdict, t.Name(), strings.Join(first.broken, "; "))
	return second
}
