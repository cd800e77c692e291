package zktest

import (
	"errors"
	"testing"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/testkit/backendtest"
)

// DeleteTree deletes a node and all nodes below it in one step, while the sessions live on.
func DeleteTree(t testing.TB, c *zk.Conn, path string) {
	t.Helper()
	var deletions func(path string) []any
	deletions = func(path string) (list []any) {
		nodes, _, err := c.Children(path)
		if errors.Is(err, zk.ErrNoNode) {
			return nil
		}
		for _, node := range nodes {
			list = append(list, deletions(path+"/"+node)...)
		}
		return append(list, &zk.DeleteRequest{Path: path, Version: -1})
	}
	backendtest.Eventually(t, "the deletion of "+path, func() bool { // clients may change the tree meanwhile
		_, err := c.Multi(deletions(path)...)
		return err == nil
	})
}
