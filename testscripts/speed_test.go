//go:build testall

package testscripts

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

var speedRounds = flag.Int("rounds", 7, "hand-overs per figure of BenchmarkSpeed with a delay; three times as many without")

var speedAgainst = flag.String("against", "", "path of another dlock that BenchmarkSpeed measures too")

// distance is the round-trip time from a CI runner to a server.
const distance = 20 * time.Millisecond

// rivals are the tools that a user of each service would take instead of dlock.
var rivals = map[string]struct {
	name    string
	wrapper func(b *testing.B, addr string) wrapper
}{
	"file": {"flock", func(b *testing.B, _ string) wrapper { return flockWrapper(b) }},
	"redis": {"redislock", func(b *testing.B, addr string) wrapper {
		peer, err := buildPeers()
		if err != nil {
			b.Fatal(err)
		}
		return wrapper{installed(b, peer), "redislock", addr, "rival", "run"}
	}},
	"consul": {"consul lock", func(b *testing.B, addr string) wrapper {
		return wrapper{consultest.Program(b), "lock", "-http-addr", addr, "-shell=false", "rival"}
	}},
	"etcd": {"etcdctl lock", func(_ *testing.B, addr string) wrapper {
		return wrapper{"etcdctl", "--endpoints", addr, "lock", "rival", "--"}
	}},
	"zookeeper": {"kazoo", func(_ *testing.B, addr string) wrapper {
		return wrapper{"peers/zk/zkpeer.py", addr, "/rival", "run"}
	}},
}

// BenchmarkSpeed runs dlock and each service's own tool in turns, and prints the table of docs/measurements.md.
// "make speed" runs it.
func BenchmarkSpeed(b *testing.B) {
	dlock, roundTrip := installed(b, filepath.Join(binDir, "dlock")), relayedRoundTrip(b)
	var table strings.Builder
	for _, service := range backends {
		b.Run(service.name, func(b *testing.B) {
			url := service.start(b)(b.TempDir(), 1)
			near := measureInTurns(b, competitors(b, service.name, dlock, url), 3**speedRounds)
			var far []competitor
			if farURL, relays := throughRelays(b, url); len(relays) > 0 {
				for _, r := range relays {
					r.Distance(distance)
				}
				far = measureInTurns(b, competitors(b, service.name, dlock, farURL), *speedRounds)
			}
			for i, n := range near {
				fmt.Fprintf(&table, "| %s | %s | %.1f | %.1f |", service.name, n.name, median(n.run), median(n.handOver))
				if far == nil {
					table.WriteString(" | | | | |\n")
					continue
				}
				// Only sequential round trips make a step slower when the server is further away.
				trips := func(far, near []time.Duration) float64 { return max(0, median(far)-median(near)) / roundTrip }
				f := far[i]
				fmt.Fprintf(&table, " %.0f | %.0f | %.0f | %.0f | %.0f |\n", median(f.run), median(f.handOver),
					trips(f.take, n.take), trips(f.handOver, n.handOver), trips(f.release, n.release))
			}
			b.ReportMetric(0, "ns/op")
		})
	}
	fmt.Printf("\n| service | program | run, ms | hand-over, ms | run at %[1]d ms | hand-over at %[1]d ms | trips: take | hand over | release |\n"+
		"| --- | --- | --: | --: | --: | --: | --: | --: | --: |\n%s\n", distance.Milliseconds(), &table)
}

// competitor is a program with its measured times.
type competitor struct {
	name string
	wrapper
	run, take, handOver, release []time.Duration
}

func competitors(b *testing.B, service, dlock, url string) []competitor {
	list := []competitor{{name: "dlock run", wrapper: wrapper{dlock, "run", "-b", url, "x", "--"}}}
	if *speedAgainst != "" {
		list = append(list, competitor{name: "other dlock run", wrapper: wrapper{installed(b, *speedAgainst), "run", "-b", url, "y", "--"}})
	}
	if service == "file" {
		list = append(list, competitor{name: "dlock flock", wrapper: append(wrapper{dlock}, flockWrapper(b)...)})
	}
	if rival, ok := rivals[service]; ok {
		list = append(list, competitor{name: rival.name, wrapper: rival.wrapper(b, serverAddress.FindString(url))})
	}
	return list
}

// measureInTurns alternates between the programs, so that noise hits them alike.
func measureInTurns(b *testing.B, list []competitor, rounds int) []competitor {
	for _, c := range list {
		c.timeRun(b) // creates tables and loads scripts
	}
	for range 2 * rounds {
		for i, c := range list {
			list[i].run = append(c.run, c.timeRun(b))
		}
	}
	for range rounds {
		extra := rand.N(100 * time.Millisecond) // a waiter that polls must not always be lucky, or always unlucky
		for i, c := range list {
			take, handOver, release := c.timeHandOver(b, extra)
			list[i].take, list[i].handOver, list[i].release = append(c.take, take), append(c.handOver, handOver), append(c.release, release)
		}
	}
	return list
}

var serverAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// throughRelays returns a URL that reaches each server of url through a relay.
func throughRelays(b testing.TB, url string) (string, []*relay.Relay) {
	var relays []*relay.Relay
	url = serverAddress.ReplaceAllStringFunc(url, func(addr string) string {
		r := relay.New(b, addr)
		relays = append(relays, r)
		return r.Addr()
	})
	return url, relays
}

// relayedRoundTrip returns the milliseconds that a round trip through a relay really takes. Timers fire late.
func relayedRoundTrip(b *testing.B) float64 {
	r := relay.New(b, redistest.Start(b).Addr())
	r.Distance(distance)
	client := redis.NewClient(&redis.Options{Addr: r.Addr()})
	defer client.Close()
	var took []time.Duration
	for range 21 {
		began := time.Now()
		if err := client.Ping(b.Context()).Err(); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(began))
	}
	return median(took)
}
