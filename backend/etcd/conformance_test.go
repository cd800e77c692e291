package etcd_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/etcd"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/etcdtest"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	server, n := etcdtest.Start(t), 0
	backendtest.Run(t, "dlock", func(t *testing.T) backendtest.Service {
		n++
		opts := options(t, fmt.Sprintf("%s/test/%d", server.URL(), n))
		return backendtest.Service{
			Dial: func(namespace string) backend.Backend {
				o := opts
				o.Namespace = namespace
				return etcd.New(o)
			},
			DialVia: func(via func(string) string) backend.Backend {
				return etcd.New(options(t, "etcd://"+via(server.Addr())+"/relayed"))
			},
			Wipe:  func() { server.Post("kv/deleterange", below(opts.Prefix)) },
			Newer: func(name string) { edit(t, server, opts.Prefix+"/dlock/"+name, `"version":1`, `"version":99`) },
		}
	})
}

func options(t testing.TB, address string) etcd.Options {
	t.Helper()
	o, err := etcd.ParseURL(address)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// entry is a key of a queue as etcd returns it.
type entry struct {
	Key, Value []byte
	Lease      string
}

// keysBelow returns the keys below a directory, oldest first.
func keysBelow(t *testing.T, server *etcdtest.Server, dir string) []entry {
	t.Helper()
	var answer struct{ KVs []entry }
	query := below(dir)
	query["sort_target"] = "CREATE"
	text := server.Post("kv/range", query)
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		t.Fatal(err)
	}
	return answer.KVs
}

type object = map[string]any

func below(dir string) object {
	return object{"key": []byte(dir + "/"), "range_end": []byte(dir + "0")}
}

// edit replaces a text in the keys below a directory.
func edit(t *testing.T, server *etcdtest.Server, dir, from, to string) {
	t.Helper()
	for _, e := range keysBelow(t, server, dir) {
		server.Post("kv/put", object{"key": e.Key, "value": bytes.ReplaceAll(e.Value, []byte(from), []byte(to)), "ignore_lease": true})
	}
}
