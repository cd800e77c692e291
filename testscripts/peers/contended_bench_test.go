package main

import (
	"context"
	"fmt"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/dlock/dlock/testkit/etcdtest"
)

// BenchmarkEtcdTurns compares package lock with etcd's own mutex, while ten goroutines take turns holding one lock.
func BenchmarkEtcdTurns(b *testing.B) {
	server := etcdtest.Start(b)
	dlock := connectDlock(b, server.URL())("own")
	var dlocks, mutexes []pair
	for range 10 {
		dlocks = append(dlocks, dlock)
		mutexes = append(mutexes, connectEtcdMutex(b, server.Addr(), "rival"))
	}
	own, other := medianRates(b, dlocks, mutexes)
	b.ReportMetric(0, "ns/op")
	fmt.Printf("\netcd, turns per second: dlock %.0f, concurrency.Mutex %.0f, ratio %.2f\n", own, other, own/other)
}

func connectEtcdMutex(t testing.TB, addr, name string) pair {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	session, err := concurrency.NewSession(client)
	if err != nil {
		t.Fatal(err)
	}
	mutex := concurrency.NewMutex(session, name)
	return func(ctx context.Context) error {
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		return mutex.Unlock(ctx)
	}
}
