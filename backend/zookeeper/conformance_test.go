package zookeeper_test

import (
	"errors"
	"fmt"
	"path"
	"testing"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/zookeeper"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/zktest"
)

// open opens the service of a URL.
func open(t testing.TB, address, namespace string) *zookeeper.Backend {
	t.Helper()
	return zookeeper.New(options(t, address, namespace))
}

func options(t testing.TB, address, namespace string) zookeeper.Options {
	t.Helper()
	opts, err := zookeeper.ParseURL(address)
	if err != nil {
		t.Fatal(err)
	}
	opts.Namespace = namespace
	return opts
}

func TestConformance(t *testing.T) {
	t.Parallel()
	server := zktest.Start(t)
	client, n := server.Client(), 0
	for _, tt := range integration.Variants([]struct{ name, namespace, query string }{
		{"with a namespace", "dlock", ""},
		{"with plain names", "", ""},
		{"with Curator's read-write locks", "", "?recipe=rwlock"},
	}) {
		t.Run(tt.name, func(t *testing.T) {
			backendtest.Run(t, tt.namespace, func(t *testing.T) backendtest.Service {
				n++
				root := fmt.Sprint("/run/", n)
				address := server.URL() + root + tt.query
				return backendtest.Service{
					Dial: func(namespace string) backend.Backend { return open(t, address, namespace) },
					// The client library keeps the session alive, even if nobody renews the lease.
					Crash: func(b backend.Backend, _ backend.Hold) { b.Close() },
					DialVia: func(via func(string) string) backend.Backend {
						return open(t, "zk://"+via(server.Addr())+root+tt.query, tt.namespace)
					},
					Wipe: func() { zktest.DeleteTree(t, client, root) },
					Newer: func(name string) {
						dir := path.Join(root, tt.namespace, name)
						for _, node := range children(t, client, dir) {
							set(t, client, dir+"/"+node, `{"version":99,"ttl_ms":"soon"}`)
						}
					},
				}
			})
		})
	}
}

// openWarning opens the service of a URL, and closes it after the test. The service calls warn with its
// warnings.
func openWarning(t testing.TB, address string, warn func(string)) *zookeeper.Backend {
	t.Helper()
	opts := options(t, address, "")
	opts.Warn = warn
	b := zookeeper.New(opts)
	t.Cleanup(func() { b.Close() })
	return b
}

// children returns the nodes below a node, which may be missing.
func children(t testing.TB, c *zk.Conn, path string) []string {
	t.Helper()
	nodes, _, err := c.Children(path)
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		t.Fatal(err)
	}
	return nodes
}

func set(t *testing.T, c *zk.Conn, path, data string) {
	t.Helper()
	if _, err := c.Set(path, []byte(data), -1); err != nil {
		t.Fatal(err)
	}
}
