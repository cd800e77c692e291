package consul_test

import (
	"path"
	"strconv"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/consul"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/integration"
)

// open opens the service of a URL.
func open(t testing.TB, address, namespace string) *consul.Backend {
	t.Helper()
	opts, err := consul.ParseURL(address)
	if err != nil {
		t.Fatal(err)
	}
	opts.Namespace = namespace
	return consul.New(opts)
}

func TestConformance(t *testing.T) {
	t.Parallel()
	for _, namespace := range integration.Variants([]string{"dlock", ""}) {
		t.Run("namespace="+namespace, func(t *testing.T) { runConformance(t, namespace, "") })
	}
}

// runConformance runs the suite on a new server. All URLs end in query.
func runConformance(t *testing.T, namespace, query string) {
	server, n := consultest.Start(t), 0
	backendtest.Run(t, namespace, func(t *testing.T) backendtest.Service {
		n++
		root, c := "test/"+strconv.Itoa(n)+"/x", server.Client()
		return backendtest.Service{
			Dial: func(namespace string) backend.Backend { return open(t, server.URL()+"/"+root+query, namespace) },
			DialVia: func(via func(string) string) backend.Backend {
				return open(t, "consul://"+via(server.Addr())+"/"+root+query, namespace)
			},
			Wipe: func() { apply(t, c, &api.KVTxnOp{Verb: api.KVDeleteTree, Key: root}) },
			Newer: func(name string) {
				edit(t, c, path.Join(root, namespace)+".dlock/"+name+"/", `"version":1`, `"version":99`)
			},
		}
	})
}
