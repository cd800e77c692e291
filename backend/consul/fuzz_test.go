package consul

import (
	"path"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

// FuzzView checks that dlock can show a lock and change it, whatever its keys contain, and that
// nobody is a holder and a waiter at once.
func FuzzView(f *testing.F) {
	const entry = `{"token":"t","mode":{"kind":"exclusive"},"ttl":10000,"since":5,"held":true}`
	shared := strings.ReplaceAll(entry, `exclusive`, `shared`)
	f.Add(entry, entry, "s", true, uint64(api.LockFlagValue), "s")
	f.Add(shared, `{"shared":true,"members":{"t":{"ttl":1}}}`, "g", true, uint64(api.LockFlagValue), "s")
	f.Add(shared, `{"shared":true}`, "g", true, uint64(api.LockFlagValue), "s")
	f.Add(strings.ReplaceAll(entry, `exclusive"`, `slots","n":2`), `{"Limit":2,"Holders":{"s":true,"x":true}}`, "", true, uint64(api.SemaphoreFlagValue), "s")
	f.Add(entry, `{"Limit":-1,"Holders":null}`, "", false, uint64(api.SemaphoreFlagValue), "s")
	f.Add(`{"token":"t","until":-9223372036854775808,"since":9223372036854775807,"ttl":9223372036854775807}`, "x", "s", true, uint64(0), "s")
	f.Fuzz(func(t *testing.T, entry, lock, session string, hasSlot bool, flags uint64, holder string) {
		k, err := (&Backend{}).keys("j")
		if err != nil {
			t.Fatal(err)
		}
		pairs := api.KVPairs{
			{Key: k.entry("t"), Value: []byte(entry), Session: holder, CreateIndex: 3, ModifyIndex: 4},
			{Key: k.run("t"), Value: []byte(entry), CreateIndex: 3, ModifyIndex: 4},
			{Key: k.lock(), Value: []byte(lock), Session: session, Flags: flags, CreateIndex: 1, ModifyIndex: 2},
		}
		if hasSlot {
			pairs = append(pairs, &api.KVPair{Key: k.slot(holder), Session: holder, Flags: api.SemaphoreFlagValue})
		}
		v := newView(k, pairs)
		st := v.status(1e15)
		ours := 0
		for _, h := range st.Holders {
			if h.Token != "" {
				ours++
			}
			if h.Leased && h.Held < 0 {
				t.Errorf("%q, %q: %+v", entry, lock, h)
			}
		}
		if st.Err == nil && ours+len(st.Waiters) != len(v.entries) {
			t.Errorf("%q, %q: %d holders and %d waiters of %d", entry, lock, ours, len(st.Waiters), len(v.entries))
		}
		for _, e := range v.entries {
			if v.holds(e) && e.Mode.Kind != backend.Shared { // which may need a session
				if _, err := kindOf(e.Mode).release(t.Context(), nil, v, e); err != nil {
					t.Error(err)
				}
			}
		}
		if v.group != nil {
			g := v.liveGroup()
			g.Members["new"] = member{}
			g.needs()
		}
		if crashed, live := v.slots(); v.semaphore != nil && len(crashed)+live != len(v.slotSessions()) {
			t.Errorf("%q: %q and %d", lock, crashed, live)
		}
	})
}

// FuzzKeys checks that two different locks never share a key, that no lock's key is in the queue of
// another one, and that HTTP clients do not change the keys.
func FuzzKeys(f *testing.F) {
	f.Add("a", "b/c", "a/b", "c")
	f.Add("j.dlock", "x", "j", "x")
	f.Add("", ".dlock", "", ".")
	f.Add("..", "%2E.", "..", "..")
	f.Fuzz(func(t *testing.T, ns1, name1, ns2, name2 string) {
		all := func(ns, name string) (list []string) {
			k, err := (&Backend{opts: Options{Prefix: "p", Namespace: ns}}).keys(name)
			if err != nil {
				return nil
			}
			if got, ok := decode(path.Base(k.lockDir)); !ok || got != name {
				t.Errorf("the name %q became %q", name, got)
			}
			return []string{k.lock(), k.slot("s"), k.entry("s"), k.run("s"), k.waiting()}
		}
		first, second := all(ns1, name1), all(ns2, name2)
		for _, a := range first {
			if path.Clean("/"+a) != "/"+a {
				t.Errorf("%q is not clean", a)
			}
			for _, b := range second {
				if (ns1 != ns2 || name1 != name2) && a == b {
					t.Errorf("%q %q and %q %q share %q", ns1, name1, ns2, name2, a)
				}
			}
		}
	})
}
