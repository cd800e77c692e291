package zookeeper_test

import (
	"strings"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/zookeeper"
)

func TestPathAfterEachServer(t *testing.T) {
	for _, c := range []struct{ url, node, meant string }{
		{"zk://a:2181/jobs,b:2181/jobs", "/jobs,b:2181/jobs/j", "zk://a:2181,b:2181/jobs"},
		{"zk://a/x/y,b/x/y/,c/x/y", "/x/y,b/x/y/,c/x/y/j", "zk://a:2181,b:2181,c:2181/x/y"},
		{"zk://a,b/jobs,c,d/jobs", "/jobs,c,d/jobs/j", "zk://a:2181,b:2181,c:2181,d:2181/jobs"},
		{"zk://a:1/jobs, b:2", "/jobs, b:2/j", "zk://a:1,b:2/jobs"},
		{"zk://a/,b/", "/,b/j", "zk://a:2181,b:2181"},
		{"zk://a:1/,b:2/", "/,b:2/j", "zk://a:1,b:2"},
		{"zk://[::1]:1/jobs,[::2]:2/jobs", "/jobs,[::2]:2/jobs/j", "zk://[::1]:1,[::2]:2/jobs"},
		{"zks://me:secret@a/jobs,b/jobs?recipe=rwlock", "/jobs,b/jobs/j", "zks://a:2181,b:2181/jobs?recipe=rwlock"},
		{"zk://a/jobs,me:secret%40b/jobs?auth=digest:me:secret", "/jobs,me:secret@b/jobs/j", "zk://a:2181,b:2181/jobs"},
		{"zk://a,b/jobs", "/jobs/j", ""},
		{"zk://a/red,green", "/red,green/j", ""},
		{"zk://a/ou=x,dc=y/jobs", "/ou=x,dc=y/jobs/j", ""},
		{"zk://a/red,green/jobs", "/red,green/jobs/j", ""},
	} {
		var warning string
		b, err := zookeeper.Open(c.url, backend.Settings{Alert: func(msg string) { warning += msg }})
		if err != nil {
			t.Errorf("%s: %v", c.url, err)
			continue
		}
		if node := backend.Locate(b, "j")[1].Value; node != c.node {
			t.Errorf("%s: the lock is %s, want %s", c.url, node, c.node)
		}
		advises := strings.Contains(warning, "use "+c.meant+" ") && strings.Contains(warning, backend.MovesLocks)
		if (c.meant == "" && warning != "") || (c.meant != "" && !advises) || strings.Contains(warning, "secret") {
			t.Errorf("%s: the warning is %q, want one with %q", c.url, warning, c.meant)
		}
	}
}
