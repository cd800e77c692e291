//go:build testall

package torture_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testscripts/torture"
)

// consulService has sessions as short as the harness wants them.
func consulService(t *testing.T) (torture.Service, []torture.Fault) {
	server := consultest.Start(t)
	s := torture.Service{Name: "consul", URL: server.URL() + "/x", Open: openService}
	client := server.Client()
	s.Leftovers = func() []string {
		return append(sweep(s.Open(s.URL)), consulLeftovers(t.Context(), s.Open(s.URL), client.KV())...)
	}
	return behindRelays(t, s, server, func() error {
		_, err := client.KV().DeleteTree("x", nil)
		return err
	})
}

// consulLeftovers forgets every lock, closes b, and lists the keys that remain. The names come from the keys, because
// Inspect doesn't list a lock whose only start was killed between writing the waiting key and taking the lock.
func consulLeftovers(ctx context.Context, b backend.Backend, kv *api.KV) []string {
	defer b.Close()
	dirs, _, err := kv.Keys("x.dlock/", "/", nil)
	for _, dir := range dirs {
		name := strings.Split(dir, "/")[1]
		err = errors.Join(err, b.(backend.Forgetter).Forget(ctx, name))
	}
	left, _, listErr := kv.Keys("x", "", nil)
	if err := errors.Join(err, listErr); err != nil {
		left = append(left, err.Error())
	}
	return left
}

func TestConsulLeftovers(t *testing.T) {
	server := consultest.Start(t)
	kv := server.Client().KV()
	const stray = "x/other/stray"
	for _, key := range []string{"x.dlock/killed/waiting", stray} {
		if _, err := kv.Put(&api.KVPair{Key: key, Value: []byte("token")}, nil); err != nil {
			t.Fatal(err)
		}
	}
	left := consulLeftovers(t.Context(), openService(server.URL()+"/x"), kv)
	if !slices.Equal(left, []string{stray}) {
		t.Errorf("the leftovers are %q, want only %s", left, stray)
	}
}
