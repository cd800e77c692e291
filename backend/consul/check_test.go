//go:build testall

package consul_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/daemon"
)

// TestCheck runs each check on a server with matching settings.
func TestCheck(t *testing.T) {
	t.Parallel()
	secured := consultest.StartSecured(t, "5d2ac6a8-0000-4000-8000-000000000000")
	three := consultest.Cluster(t)
	for _, c := range []struct {
		name, url string
		ttl       time.Duration
		check     string
		level     backend.Level
		part      string
	}{
		{"three servers", three[0].URL(), 30 * time.Second, "servers", backend.OK, "3, and"},
		{"one server", consultest.Start(t).URL(), 30 * time.Second, "servers", backend.Warn, "one server"},
		{"short TTL", consultest.Start(t, `session_ttl_min = "20s"`).URL(), 10 * time.Second, "session", backend.Warn, "raised to session_ttl_min, 20s"},
		{"TTL below Consul's default limit", consultest.Start(t, `session_ttl_min = "0s"`).URL(), 5 * time.Second, "session", backend.Warn, "raised to session_ttl_min, 10s"},
		{"long TTL", three[1].URL(), 30 * time.Second, "session", backend.OK, "is granted"},
		{"no ACLs", three[2].URL(), 30 * time.Second, "acl", backend.Warn, "disabled"},
		{"ACLs", strings.Replace(secured.URL(), "//", "//:5d2ac6a8-0000-4000-8000-000000000000@", 1), 30 * time.Second, "acl", backend.OK, "enabled"},
		{"ACLs that allow everything", consultest.Start(t, `acl { enabled = true }`).URL(), 30 * time.Second, "acl", backend.OK, "anyone can release"},
		{"no rights", secured.URL(), 30 * time.Second, "agent", backend.Warn, "cannot be read"},
		{"no server", "consul://" + daemon.ClosedAddr(t), 30 * time.Second, "servers", backend.Fail, "refused"},
		{"few connections", consultest.Start(t, `limits { http_max_conns_per_client = 50 }`).URL(), 30 * time.Second, "connections", backend.Warn, "50 from one address"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := open(t, c.url, "dlock")
			t.Cleanup(func() { b.Close() })
			for _, found := range b.Check(t.Context(), c.ttl) {
				if found.Name == c.check {
					if found.Level != c.level || !strings.Contains(found.Text, c.part) {
						t.Errorf("%+v, want %s: …%s…", found, c.level, c.part)
					}
					return
				}
			}
			t.Errorf("no check %q", c.check)
		})
	}
}

// TestForeignData checks that dlock neither changes nor deletes a key that does not belong to a lock,
// and that messages name that key.
func TestForeignData(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	c := server.Client()
	b := open(t, server.URL()+"/x", "")
	defer b.Close()
	data := func(key, value string, flags uint64) *api.KVPair {
		return &api.KVPair{Key: "x/j/" + key, Value: []byte(value), Flags: flags}
	}
	for what, stored := range map[string][]*api.KVPair{
		"data":                     {data(".lock", "my data", 0)},
		"data of another program":  {data(".lock", `{"Limit":2,"Holders":{}}`, 42)},
		"an unreadable semaphore":  {data(".lock", "my data", api.SemaphoreFlagValue)},
		"data at a holder's place": {data("report", "my data", 0), data(".lock", `{"Limit":2,"Holders":{"report":true}}`, api.SemaphoreFlagValue)},
	} {
		var before []*api.KVPair
		for _, p := range stored {
			if _, err := c.KV().Put(p, nil); err != nil {
				t.Fatal(err)
			}
			now, _, err := c.KV().Get(p.Key, nil)
			if err != nil {
				t.Fatal(err)
			}
			before = append(before, now)
		}
		refused := func(doing string, err error) {
			t.Helper()
			if !errors.Is(err, backend.ErrInvalid) || !strings.Contains(err.Error(), "the key "+stored[0].Key+" holds data") {
				t.Errorf("%s, %s: %v", what, doing, err)
			}
		}
		for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2), backendtest.Slots(3)} {
			for _, req := range []backend.Request{
				backendtest.Request("j", mode), backendtest.NoWait(backendtest.Request("j", mode)), backendtest.Detached(backendtest.Request("j", mode), time.Hour),
			} {
				_, err := b.Acquire(t.Context(), req)
				refused("acquire", err)
			}
		}
		token := backendtest.Request("j", backendtest.Exclusive).Token
		_, err := b.Attach(t.Context(), "j", token, 0)
		refused("attach", err)
		_, err = b.Revoke(t.Context(), "j", token, true)
		refused("revoke", err)
		list, err := b.Inspect(t.Context())
		if err != nil || len(list) != 1 || len(list[0].Problems) != 1 || !strings.Contains(list[0].Problems[0], stored[0].Key) {
			t.Errorf("%s: inspect shows %+v, %v", what, list, err)
		}
		for _, old := range before {
			now, _, err := c.KV().Get(old.Key, nil)
			if err != nil || now == nil || now.ModifyIndex != old.ModifyIndex {
				t.Errorf("%s: %s was changed: %+v, %v", what, old.Key, now, err)
			}
		}
		keys, _, err := c.KV().Keys("x", "", nil)
		sessions, _, err2 := c.Session().List(nil)
		if err := errors.Join(err, err2); err != nil || len(keys) != len(stored) || len(sessions) > 0 {
			t.Errorf("%s: left behind: %q and %d sessions, %v", what, keys, len(sessions), err)
		}
		if _, err := c.KV().DeleteTree("x/", nil); err != nil {
			t.Fatal(err)
		}
	}
}
