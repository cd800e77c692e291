//go:build full

package torture_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/replicatest"
	"github.com/dlock/dlock/testkit/tairtest"
	"github.com/dlock/dlock/testkit/zktest"
	"github.com/dlock/dlock/testscripts/torture"
)

const (
	defaultLimit = 15 * time.Second // what a job with the default TTL survives
	longLimit    = 25 * time.Second // for --outage

	// recovery is the least time between two outages. In it, every job renews its lease once.
	recovery = 8 * time.Second

	finished = "FINISHED" // the last word of a command that nothing has stopped
)

// setup is a lock service, with the outages that it suffers and the jobs that must survive them.
type setup struct {
	url   string
	kinds []outageKind
	lanes []lane
}

var setups = map[string]func(*testing.T) setup{
	"postgres-failover": func(t *testing.T) setup { return behindRelay(t, postgresPair(t)) },
	"mariadb-failover":  func(t *testing.T) setup { return behindRelay(t, mariaDBPair(t)) },
	"redis-failover":    func(t *testing.T) setup { return behindRelay(t, redisPair(t)) },
	"zookeeper":         zooKeeperEnsemble,
	"etcd":              func(t *testing.T) setup { return single(t, "etcd://%s/x", etcdtest.Start(t)) },
	"consul":            func(t *testing.T) setup { return single(t, "consul://%s/x", consultest.Start(t)) },
	"tair":              func(t *testing.T) setup { return single(t, "tair://%s", tairtest.Start(t)) },
}

func single(t *testing.T, urlFormat string, s server) setup {
	e := replicatest.NewEndpoint(t, s.Addr())
	return behindRelay(t, site{Endpoint: e, url: fmt.Sprintf(urlFormat, e.Addr()), primary: func() server { return s }})
}

// behindRelay lets jobs reach the endpoint through a relay, which can refuse connections.
func behindRelay(t *testing.T, at site) setup {
	r := relay.New(t, at.Addr())
	kinds := []outageKind{
		{name: "silent host", cause: at.silence},
		{name: "refused", cause: func(d time.Duration) { r.Refuse(); time.Sleep(d); r.Pass() }},
		{name: "suspended server", cause: func(d time.Duration) { at.primary().Stop(); time.Sleep(d); at.primary().Cont() }},
	}
	if at.switchover != nil {
		kinds = append(kinds,
			outageKind{name: "switchover", cause: func(time.Duration) { at.switchover() }},
			outageKind{name: "silent host, then switchover", cause: func(d time.Duration) { at.Silence(); time.Sleep(d); at.switchover() }})
	}
	return setup{strings.Replace(at.url, at.Addr(), r.Addr(), 1), kinds, lanes}
}

// zooKeeperEnsemble has the usual timing, so its followers miss a silent leader after 10 s. One server of three falls silent
// until the jobs that stay with it have been stopped.
func zooKeeperEnsemble(t *testing.T) setup {
	e := zktest.StartEnsemble(t, 3, "tickTime=2000", "initLimit=10", "syncLimit=5", "-Dzookeeper.leaderConnectDelayDuringRetryMs=100")
	t.Cleanup(func() {
		for _, s := range e.Servers {
			if t.Failed() {
				t.Logf("%s has the mode %q, and has logged:\n%s", s.Addr(), s.Mode(), s.Log())
			}
		}
	})
	silence := func(role func(testing.TB) *zktest.Server) func(time.Duration) {
		return func(time.Duration) {
			s := role(t)
			s.Stop()
			time.Sleep(longLimit)
			s.Cont()
			backendtest.Eventually(t, "the server is back", func() bool { return s.Mode() == "follower" })
		}
	}
	kinds := []outageKind{
		{name: "silent follower", cause: silence(e.Follower), minority: true},
		{name: "silent leader", cause: silence(e.Leader), minority: true},
	}
	// Each job picks a server at random, so further lanes make it likely that the silent one has a holder.
	return setup{e.URL() + "/x", kinds, slices.Concat(lanes, slices.Repeat([]lane{{1, 90 * time.Second, defaultLimit, nil}}, 6))}
}

// lane is one lock, for which some hosts start one job after the other.
type lane struct {
	hosts   int
	longest time.Duration // of its commands
	limit   time.Duration // of the outages that its jobs must survive
	flags   []string
}

var lanes = []lane{
	{2, 90 * time.Second, defaultLimit, nil},
	{2, 90 * time.Second, defaultLimit, nil},
	{3, 5 * time.Second, defaultLimit, nil}, // outages meet hand-overs
	{2, 90 * time.Second, longLimit, []string{"--outage", longLimit.String()}},
	{1, 5 * time.Second, longLimit, []string{"--outage", longLimit.String(), "--no-wait"}},
}

// TestSurvival lets jobs run through one outage after the other, for TORTURE_DURATION, and at least once through each kind.
// Each job must run to its end, unless it has met an outage beyond its limit. No two may overlap even then.
func TestSurvival(t *testing.T) {
	t.Parallel()
	duration, _ := time.ParseDuration(os.Getenv("TORTURE_DURATION"))
	end, seed := time.Now().Add(duration), chosenSeed(t)
	var all sync.WaitGroup // they mostly wait, so -parallel should not limit them
	defer all.Wait()
	for name, start := range setups {
		if !isChosen(name) {
			continue
		}
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				s := newSurvival(t, start(t), seed)
				s.run(s.lanes, func() { s.strikeUntil(end) })
				for _, finding := range s.findings() {
					t.Errorf("seed %d: %s", seed, finding)
				}
				t.Logf("%s, seed %d: %s", name, seed, s.summary())
				if s.survived() == 0 {
					t.Error("no job has survived an outage: the run shows nothing")
				}
			})
		})
	}
}

// TestSurvivalControl shows that TestSurvival notices a job that is stopped within the limit that it claims.
func TestSurvivalControl(t *testing.T) {
	t.Parallel()
	s := newSurvival(t, behindRelay(t, redisPair(t)), 1)
	s.run([]lane{{1, time.Hour, defaultLimit, []string{"--ttl", "3s"}}}, func() { s.strike(s.kinds[0], 5*time.Second) })
	if found := s.findings(); !slices.ContainsFunc(found, func(f string) bool { return strings.HasPrefix(f, "needless stop") }) {
		t.Errorf("found %q, want a needless stop", found)
	}
}

// span is the time of a job or an outage.
type span struct{ began, ended time.Time }

func (s span) length() time.Duration { return s.ended.Sub(s.began) }

func (s span) meets(other span) bool {
	return s.began.Before(other.ended) && other.began.Before(s.ended)
}

type outageKind struct {
	name     string
	cause    func(length time.Duration)
	minority bool // the other servers go on, so jobs must survive any length
}

type outage struct {
	span
	kind outageKind
}

type endedJob struct {
	*job
	span
	limit time.Duration
}

func (j endedJob) succeeded() bool { return j.ProcessState.Success() && j.said(finished) }

// survival is TestSurvival for one service.
type survival struct {
	jobs
	setup
	seed    uint64
	random  *rand.Rand
	outages []outage

	mu    sync.Mutex
	ended []endedJob
}

func newSurvival(t *testing.T, at setup, seed uint64) *survival {
	return &survival{
		jobs: newJobs(t, 0), setup: at, seed: seed, random: torture.SeededRandom(seed, t.Name(), 0),
	}
}

// run keeps the lanes busy during strike, and then lets the jobs finish.
func (s *survival) run(lanes []lane, strike func()) {
	calm := make(chan struct{})
	var hosts sync.WaitGroup
	defer hosts.Wait()
	defer func() {
		close(calm)
		if err := os.WriteFile(s.dir+"/calm", nil, 0o600); err != nil {
			s.t.Error(err)
		}
	}()
	for lock, l := range lanes {
		for host := range l.hosts {
			random := torture.SeededRandom(s.seed, s.t.Name(), 1+10*lock+host)
			hosts.Go(func() { s.host(lock, l, random, calm) })
		}
	}
	strike()
}

// host runs one job after the other.
func (s *survival) host(lock int, l lane, random *rand.Rand, calm <-chan struct{}) {
	for {
		seconds := 1 + random.IntN(int(l.longest.Seconds()))
		command := fmt.Sprintf("for i in $(seq %d); do [ -e calm ] || sleep 1; done; echo %s", seconds, finished)
		began := time.Now()
		j := s.launch(s.url, lock, command, l.flags...)
		awaitEnd(j, calm)
		s.mu.Lock()
		s.ended = append(s.ended, endedJob{j, span{began, time.Now()}, l.limit})
		s.mu.Unlock()
		select {
		case <-calm:
			return
		case <-time.After(time.Duration(random.IntN(2000)) * time.Millisecond):
		}
	}
}

// awaitEnd waits for the end of a job. It kills one that still waits long after the last outage.
func awaitEnd(j *job, calm <-chan struct{}) {
	select {
	case <-j.ended:
	case <-calm:
	}
	select {
	case <-j.ended:
	case <-time.After(2 * backendtest.Patience):
		j.kill()
	}
}

// strikeUntil causes each kind of outage in turn. Most last almost as long as a limit allows.
func (s *survival) strikeUntil(end time.Time) {
	for i := 0; i < len(s.kinds) || time.Until(end) > longLimit; i++ {
		limit := defaultLimit
		if i%7 == 6 { // coprime to the number of kinds
			limit = longLimit
		}
		s.strike(s.kinds[i%len(s.kinds)], limit-time.Duration(100+s.random.IntN(3000))*time.Millisecond)
	}
}

// strike causes one outage, at a random phase of the renewals. It notes how long the outage has really lasted.
func (s *survival) strike(kind outageKind, length time.Duration) {
	time.Sleep(recovery + time.Duration(s.random.IntN(5000))*time.Millisecond)
	began := time.Now()
	kind.cause(length)
	s.outages = append(s.outages, outage{span{began, time.Now()}, kind})
}

// met returns the outages during a job.
func (s *survival) met(j endedJob) []outage {
	return slices.DeleteFunc(slices.Clone(s.outages), func(o outage) bool { return !o.meets(j.span) })
}

// excused reports whether a job has met an outage beyond its limit.
func (s *survival) excused(j endedJob) bool {
	return slices.ContainsFunc(s.met(j), func(o outage) bool { return !o.kind.minority && o.length() > j.limit })
}

func (s *survival) findings() (found []string) {
	for _, j := range s.ended {
		switch {
		case j.said(overlap):
			found = append(found, "two commands at once: "+s.describe(j))
		case !j.succeeded() && !s.excused(j):
			found = append(found, "needless stop: "+s.describe(j))
		}
	}
	return found
}

func (s *survival) describe(j endedJob) string {
	text := fmt.Sprintf("a job with the limit %v ended after %.1f s\n", j.limit, j.length().Seconds())
	for _, o := range s.met(j) {
		text += fmt.Sprintf("at %.1f s: %s, for %.1f s\n", o.began.Sub(j.began).Seconds(), o.kind.name, o.length().Seconds())
	}
	return text + j.job.String()
}

// survived counts how often a job that ran to its end has met an outage.
func (s *survival) survived() (n int) {
	for _, j := range s.ended {
		if j.succeeded() {
			n += len(s.met(j))
		}
	}
	return n
}

func (s *survival) summary() string {
	excused := slices.DeleteFunc(slices.Clone(s.ended), func(j endedJob) bool { return j.succeeded() || !s.excused(j) })
	return fmt.Sprintf("%d outages, %d jobs, %d times a job survived an outage, %d jobs stopped beyond their limit, %d findings",
		len(s.outages), len(s.ended), s.survived(), len(excused), len(s.findings()))
}
