package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/redis/go-redis/v9"

	"github.com/dlock/dlock/lock"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/zktest"
)

const (
	rounds    = 3
	roundTime = time.Second
)

// pair takes a lock and releases it.
type pair func(context.Context) error

// connector connects one more client, which uses the lock with this name.
type connector func(name string) pair

// rivals are the libraries that a Go program would use instead of package lock. start starts the service, and returns its
// URL for dlock.
var rivals = []struct {
	service, library string
	start            func(testing.TB) (url string, connect connector)
}{
	{"Redis", "redislock", startRedislock},
	{"Redlock", "redsync", startRedsync},
	{"ZooKeeper", "go-zookeeper", startGoZooKeeper},
	{"Consul", "api.Lock", startConsulAPI},
}

// BenchmarkUncontended compares package lock with each rival, and prints figures for docs/development/performance.md. Each client takes
// and releases a lock that nobody else wants.
func BenchmarkUncontended(b *testing.B) {
	var table strings.Builder
	for _, r := range rivals {
		b.Run(strings.ToLower(r.service), func(b *testing.B) {
			url, rival := r.start(b)
			for _, n := range []int{1, 8} {
				own, other := medianRates(b, connectDlock(b, url).clients("dlock", n), rival.clients("rival", n))
				fmt.Fprintf(&table, "| %s | %s | %d | %.0f | %.0f | %.2f |\n", r.service, r.library, n, own, other, own/other)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
	fmt.Printf("\n| service | library | clients | dlock | the library | ratio |\n| --- | --- | --: | --: | --: | --: |\n%s\n", &table)
}

func (connect connector) clients(prefix string, n int) (clients []pair) {
	for i := range n {
		clients = append(clients, connect(fmt.Sprint(prefix, i)))
	}
	return clients
}

// medianRates lets two groups of clients take turns, so that other load on the machine affects both.
func medianRates(b *testing.B, first, second []pair) (float64, float64) {
	rate(b, slices.Concat(first, second)) // opens the connections, and warms the server up
	var firstRates, secondRates []float64
	for range rounds {
		firstRates = append(firstRates, rate(b, first))
		secondRates = append(secondRates, rate(b, second))
	}
	slices.Sort(firstRates)
	slices.Sort(secondRates)
	return firstRates[rounds/2], secondRates[rounds/2]
}

// rate runs the clients for one round, and returns how many pairs they complete per second.
func rate(b *testing.B, clients []pair) float64 {
	var all sync.WaitGroup
	var pairs atomic.Int64
	began := time.Now()
	for _, takeAndRelease := range clients {
		all.Go(func() {
			for time.Since(began) < roundTime {
				if err := takeAndRelease(b.Context()); err != nil {
					b.Error(err)
					return
				}
				pairs.Add(1)
			}
		})
	}
	all.Wait()
	return float64(pairs.Load()) / time.Since(began).Seconds()
}

func connectDlock(t testing.TB, url string) connector {
	return func(name string) pair {
		service, err := lock.Open(url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { service.Close() })
		return func(ctx context.Context) error {
			l, err := lock.Acquire(ctx, service, name, lock.Options{})
			if err != nil {
				return err
			}
			return l.Release(ctx)
		}
	}
}

func startRedislock(t testing.TB) (string, connector) {
	server := redistest.Start(t)
	return server.URL(), func(name string) pair { return pairOf(newRedislock(redisClient(t, server.Addr()), name)) }
}

func startRedsync(t testing.TB) (string, connector) {
	addrs := []string{redistest.Start(t).Addr(), redistest.Start(t).Addr(), redistest.Start(t).Addr()}
	return "redlock://" + strings.Join(addrs, ","), func(name string) pair {
		var clients []*redis.Client
		for _, addr := range addrs {
			clients = append(clients, redisClient(t, addr))
		}
		return pairOf(newRedsync(clients, name))
	}
}

// redisClient has the library's default settings, unlike the client of redistest.
func redisClient(t testing.TB, addr string) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { client.Close() })
	return client
}

func pairOf(l locker) pair {
	return func(ctx context.Context) error {
		if err := l.try(ctx); err != nil {
			return err
		}
		return l.release(ctx)
	}
}

func startGoZooKeeper(t testing.TB) (string, connector) {
	server := zktest.Start(t)
	return server.URL(), func(name string) pair {
		l := zk.NewLock(server.Client(), "/"+name, zk.WorldACL(zk.PermAll))
		return func(context.Context) error {
			if err := l.Lock(); err != nil {
				return err
			}
			return l.Unlock()
		}
	}
}

func startConsulAPI(t testing.TB) (string, connector) {
	server := consultest.Start(t)
	return server.URL(), func(name string) pair {
		l, err := server.Client().LockKey(name)
		if err != nil {
			t.Fatal(err)
		}
		return func(ctx context.Context) error {
			if _, err := l.Lock(ctx.Done()); err != nil {
				return err
			}
			return l.Unlock()
		}
	}
}
