//go:build testall

package etcd_test

import (
	"slices"
	"testing"

	"github.com/dlock/dlock/backend/etcd"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
)

func TestOneMoreThanABatch(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	for prefix, size := range map[string]int{"batch": etcd.BatchSize, "page": etcd.PageSize} {
		t.Run(prefix, func(t *testing.T) {
			names := backendtest.BatchNames(size + 1)
			for some := range slices.Chunk(names, 128) {
				var puts []object
				for _, name := range some {
					puts = append(puts, object{"request_put": object{"key": []byte(prefix + ".dlock/" + name + "/1"), "value": backendtest.StoredRun(name)}})
				}
				server.Post("kv/txn", object{"success": puts})
			}
			backendtest.CheckBatches(t, open(t, server.URL()+"/"+prefix), names)
		})
	}
}
