//go:build testall

package zookeeper_test

import (
	"path"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/google/uuid"

	"github.com/dlock/dlock/backend/zookeeper"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/zktest"
)

func TestOneMoreThanABatch(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	c, everyone := server.Client(), zk.WorldACL(zk.PermAll)
	create(t, c, "/x", "", zk.FlagPersistent, everyone)
	create(t, c, "/x/_runs%", "", zk.FlagPersistent, everyone)
	names := backendtest.BatchNames(zookeeper.Pipelined + 1)
	for _, name := range names {
		create(t, c, "/x/_runs%/"+name, string(backendtest.StoredRun(name)), zk.FlagPersistent, everyone)
	}
	backendtest.CheckBatches(t, openWarning(t, server.URL()+"/x", nil), names)
}

// With this name, the requests that delete the runs are twice as large as the client library's buffer.
func TestCrashedCrowdDoesNotJamTheLock(t *testing.T) {
	t.Parallel()
	const crashed = 900
	name := strings.Repeat("%", 200)
	server := zktest.Start(t)
	c, everyone := server.Client(), zk.WorldACL(zk.PermAll)
	crash := func(t *testing.T, base string) (b *zookeeper.Backend, runs string) {
		b = dial(t, server.URL()+base)
		runs = base + "/_runs%/" + path.Base(b.Locate(name)[1].Value)
		for _, node := range []string{base, path.Dir(runs), runs} {
			create(t, c, node, "", zk.FlagPersistent, everyone)
		}
		for range crashed {
			create(t, c, runs+"/"+uuid.NewString(), "crashed-host", zk.FlagPersistent, everyone)
		}
		return b, runs
	}

	t.Run("run", func(t *testing.T) {
		b, runs := crash(t, "/run")
		h := backendtest.MustAcquire(t, b, backendtest.Request(name, backendtest.Exclusive))
		if last := h.Grant().Last; last == nil || last.Host != "crashed-host" || last.Result != nil {
			t.Errorf("the last run is %+v, want a crashed one", last)
		}
		backendtest.MustRelease(t, h)
		if left, _, err := c.Children(runs); err != nil || len(left) > 0 {
			t.Errorf("%d runs are left: %v", len(left), err)
		}
	})

	t.Run("forget", func(t *testing.T) {
		b, runs := crash(t, "/forget")
		if err := b.Forget(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		if exists, _, err := c.Exists(runs); err != nil || exists {
			t.Errorf("the runs are still there: %v", err)
		}
	})
}
