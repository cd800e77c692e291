//go:build testall

package zookeeper_test

import (
	"testing"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend/backendtest/zktest"
	"github.com/dlock/dlock/backend/internal/testhelp/batchtest"
	"github.com/dlock/dlock/backend/zookeeper"
)

func TestOneMoreThanABatch(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	c, everyone := server.Client(), zk.WorldACL(zk.PermAll)
	create(t, c, "/x", "", zk.FlagPersistent, everyone)
	create(t, c, "/x/_runs%", "", zk.FlagPersistent, everyone)
	names := batchtest.Names(zookeeper.Pipelined + 1)
	for _, name := range names {
		create(t, c, "/x/_runs%/"+name, string(batchtest.Run(name)), zk.FlagPersistent, everyone)
	}
	batchtest.Check(t, openWarning(t, server.URL()+"/x", nil), names)
}
