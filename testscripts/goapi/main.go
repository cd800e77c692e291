// Goapi uses every Go name that dlock's user documentation shows, or that a program needs to use those names.
// If it stops compiling or running, a change has broken a documented program. It only needs local files.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/consul"
	"github.com/dlock/dlock/backend/etcd"
	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/backend/kubernetes"
	"github.com/dlock/dlock/backend/mysql"
	"github.com/dlock/dlock/backend/postgres"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/backend/redlock"
	"github.com/dlock/dlock/backend/s3"
	"github.com/dlock/dlock/backend/tair"
	"github.com/dlock/dlock/backend/zookeeper"
	"github.com/dlock/dlock/lock"
)

// A program may call only one service's Open.
var _ = []func(string, backend.Settings) (backend.Backend, error){
	consul.Open, etcd.Open, file.Open, kubernetes.Open, mysql.Open, postgres.Open,
	redis.Open, redlock.Open, s3.Open, tair.Open, zookeeper.Open,
}

// Package backend has the errors of the services.
var _ = []error{
	backend.ErrLost, backend.ErrRevoked, backend.ErrRunning, backend.ErrUnavailable, backend.ErrNoAnswer,
	backend.ErrClosed, backend.ErrDenied, backend.ErrInvalid, backend.ErrUnsupported, backend.ErrNewerFormat,
}

func main() {
	dir, err := os.MkdirTemp("", "locks")
	check(err)
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	url := "file://" + dir

	service, err := lock.Open(url)
	check(err)
	holdAndInspect(ctx, service)
	share(ctx, service, backend.Mode{Kind: backend.Shared})
	share(ctx, service, backend.Mode{Kind: backend.Slots, N: 2})
	check(service.Close())

	namespaces(ctx, url)
	_, err = lock.Open("")
	expect(errors.Is(err, backend.ErrInvalid), "an empty URL is invalid")
	fmt.Println("right")
}

func holdAndInspect(ctx context.Context, service backend.Backend) {
	var exclusive backend.Kind = backend.Exclusive
	l, err := lock.Acquire(ctx, service, "deploy", lock.Options{
		Mode: backend.Mode{Kind: exclusive}, TTL: time.Minute, Outage: 20 * time.Second, Grace: time.Second, Reason: "version 2",
	})
	check(err)
	expect(l.Context().Err() == nil, "the lock is held")

	_, err = lock.Acquire(ctx, service, "deploy", lock.Options{NoWait: true})
	busy, named := errors.AsType[*backend.BusyError](err)
	expect(errors.Is(err, lock.ErrBusy) && named && busy.Ahead == 0, "it is busy for others")
	var holder backend.Holder = busy.Holders[0]
	var owner backend.Owner = holder.Owner
	expect(owner.PID == os.Getpid() && owner.Reason == "version 2" && owner.User+owner.Host+owner.Command != "", "the error names the holder")

	var list []backend.Status
	list, err = service.Inspect(ctx, "deploy")
	check(err)
	st := list[0]
	expect(st.Name == "deploy" && st.Err == nil && len(st.Waiters) == 0 && st.Holders[0].Fence == l.Fence(), "Inspect shows it")

	check(l.Release(ctx))
	expect(errors.Is(context.Cause(l.Context()), lock.ErrReleased), "a release ends its context")

	err = lock.Do(ctx, service, "deploy", lock.Options{}, func(ctx context.Context, next *lock.Lock) error {
		expect(next.Fence() > l.Fence(), "fencing tokens grow")
		return context.Cause(ctx)
	})
	expect(!errors.Is(err, lock.ErrLost), "Do keeps the lock")
	check(err)
}

func share(ctx context.Context, service backend.Backend, mode backend.Mode) {
	o := lock.Options{Mode: mode, NoWait: true}
	check(lock.Do(ctx, service, "two", o, func(ctx context.Context, _ *lock.Lock) error {
		return lock.Do(ctx, service, "two", o, func(context.Context, *lock.Lock) error { return nil })
	}))
}

// namespaces checks that OpenWith and a service's own Open reach the same lock.
func namespaces(ctx context.Context, url string) {
	say := func(msg string) { log.Print(msg) }
	first, err := lock.OpenWith(url, backend.Settings{
		Namespace: "shop", Reread: func() (string, error) { return url, nil },
		Alert: say, Warn: say, Note: say, Detail: say,
	})
	check(err)
	defer first.Close()
	second, err := file.Open(url, backend.Settings{Namespace: "shop", NamespaceSet: true})
	check(err)
	defer second.Close()
	check(lock.Do(ctx, first, "job", lock.Options{}, func(ctx context.Context, _ *lock.Lock) error {
		_, err := lock.Acquire(ctx, second, "job", lock.Options{NoWait: true})
		expect(errors.Is(err, lock.ErrBusy), "both ways to open share a lock")
		return nil
	}))
}

func check(err error) {
	if err != nil {
		log.Fatal("WRONG: ", err)
	}
}

func expect(ok bool, what string) {
	if !ok {
		log.Fatal("WRONG: expected that ", what)
	}
}
