package consul_test

import (
	"bytes"
	"testing"

	"github.com/hashicorp/consul/api"
)

func apply(t *testing.T, c *api.Client, ops ...*api.KVTxnOp) {
	t.Helper()
	var all api.TxnOps
	for _, o := range ops {
		all = append(all, &api.TxnOp{KV: o})
	}
	if ok, answer, _, err := c.Txn().Txn(all, nil); !ok {
		t.Fatalf("%+v, %v", answer, err)
	}
}

func list(t *testing.T, c *api.Client, prefix string) api.KVPairs {
	t.Helper()
	pairs, _, err := c.KV().List(prefix, nil)
	if err != nil || len(pairs) == 0 {
		t.Fatalf("no key below %s: %v", prefix, err)
	}
	return pairs
}

// edit replaces a text in the keys below a prefix.
func edit(t *testing.T, c *api.Client, prefix, from, to string) {
	t.Helper()
	for _, p := range list(t, c, prefix) {
		apply(t, c, &api.KVTxnOp{Verb: api.KVSet, Key: p.Key, Flags: p.Flags, Value: bytes.ReplaceAll(p.Value, []byte(from), []byte(to))})
	}
}
