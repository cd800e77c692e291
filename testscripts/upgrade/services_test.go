package upgrade

import (
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
)

// store is a running lock service, whose data the tests read and write without dlock. It has numbered places,
// such as databases or prefixes.
type store interface {
	// create returns the URL of a new, empty place.
	create(t *testing.T, place int) string
	dump(t *testing.T, place int) []entry
	restore(t *testing.T, place int, s *sample)
}

type service struct {
	name  string
	start func(*testing.T) store
	since int // number of the first release that has it

	noQueue     bool // waiters are not served in order
	liveWaiters bool // a waiter is a running statement, which cannot be stored
	liveHolders bool // a holder is an open transaction, so there is no sample
	revisions   bool // fencing tokens are the server's revision numbers, which change in a restore
}

var services = []service{
	{name: "file", start: startFiles, since: 1, noQueue: runtime.GOOS != "linux"},
	{name: "redis", start: startRedis("redis", 1), since: 1},
	{name: "redlock", start: startRedis("redlock", 3), since: 1, noQueue: true},
	{name: "tair", start: startTair, since: 1, noQueue: true},
	{name: "zookeeper", start: startZooKeeper, since: 1, revisions: true},
	{name: "consul", start: startConsul, since: 1, revisions: true},
	{name: "mysql", start: startMySQL("table"), since: 1, liveWaiters: true},
	{name: "mysql-pessimistic", start: startMySQL("pessimistic"), since: 1, liveHolders: true},
	{name: "postgres", start: startPostgres, since: 2},
	{name: "etcd", start: startEtcd, since: 2, revisions: true},
	{name: "s3", start: startS3, since: 2},
}

// sampled returns the releases that have a sample of the service, oldest first. The others have stored nothing new.
func (s service) sampled(t *testing.T) []release {
	list := slices.DeleteFunc(releases(t), func(r release) bool {
		_, err := os.Stat(r.file(s.name + ".json"))
		return err != nil && !(*record && r.latest)
	})
	if len(list) == 0 || list[0].number != s.since {
		t.Fatalf("the first sample of %s is missing", s.name)
	}
	return list
}

// TestServices opens all samples on files, and the newest ones on the servers. "make test-all" opens all
// samples, and also runs today's dlock beside the latest release.
func TestServices(t *testing.T) {
	t.Parallel()
	for _, s := range services {
		if s.liveHolders && !integration.All {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			server, list := s.start(t), releases(t)
			if !s.liveHolders {
				testSamples(t, s, server)
			}
			for _, r := range list[s.since-1:] {
				if integration.All && (r.latest || *all) {
					t.Run("beside-"+r.String(), func(t *testing.T) { testBeside(t, s, server.create(t, len(list)+r.number), r) })
				}
			}
		})
	}
}

func testSamples(t *testing.T, s service, server store) {
	list := s.sampled(t)
	if s.name != "file" && !integration.All {
		list = list[len(list)-1:]
	}
	for _, r := range list {
		t.Run("sample-"+r.String(), func(t *testing.T) {
			if s.name == "file" { // no server can be starved
				t.Parallel()
			}
			testSample(t, s, server, r)
		})
	}
}
