package etcd

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/testkit/backendtest"
)

func TestParseURL(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]struct{ hosts, prefix, address string }{
		"etcd://h":                     {"h:2379", "", "etcd://h:2379"},
		"etcd://u:p%40w@a,b:1,[::1]/x": {"a:2379 b:1 [::1]:2379", "x", "etcd://a:2379,b:1,[::1]:2379/x"},
		"etcd://h/a/b/":                {"h:2379", "a/b", "etcd://h:2379/a/b"},
		"etcd://h//a":                  {"h:2379", "/a", "etcd://h:2379//a"},
		"etcds://h/a%20b":              {"h:2379", "a b", "etcds://h:2379/a%20b"},
	} {
		o, err := ParseURL(raw)
		if got := strings.Join(o.Hosts, " "); err != nil || got != want.hosts || o.Prefix != want.prefix || o.String() != want.address {
			t.Errorf("%s: %v, %q, %v, %v; want %+v", raw, got, o.Prefix, o, err, want)
		}
	}
	for _, raw := range []string{"etcd://", "etcd:///a", "etcd://:secret@h", "etcd://h/a.dlock", "etcd://h/a%0A", "etcd://h?ca=/x", "etcd://h?secret=1@h", "etcds://h?cert=x"} {
		if _, err := ParseURL(raw); !errors.Is(err, backend.ErrInvalid) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %v", raw, err, backend.ErrInvalid)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.String(), err
	})
}

// FuzzKeys checks that two different locks never share a queue, and that no lock's queue contains the last runs of another.
func FuzzKeys(f *testing.F) {
	f.Add("a", "b/c", "a/b", "c")
	f.Add("", "j.dlock", "j", "x")
	f.Add("a.dlock", "x", "a", "x")
	f.Add("", "%2E.dlock", "", ".dlock")
	f.Fuzz(func(t *testing.T, ns1, name1, ns2, name2 string) {
		of := func(ns, name string) (keys, bool) {
			k, err := (&Backend{opts: Options{Prefix: "p", Namespace: ns}}).keys(name)
			if got, ok := decode(encode(name)); err == nil && (!ok || got != name) {
				t.Errorf("the name %q became %q", name, got)
			}
			return k, err == nil && (ns == "" || backend.CheckName(ns) == nil)
		}
		a, ok1 := of(ns1, name1)
		b, ok2 := of(ns2, name2)
		if !ok1 || !ok2 || ns1 == ns2 && name1 == name2 {
			return
		}
		if a.queue == b.queue || a.runs == b.runs || a.queue == b.runs || strings.HasPrefix(b.runs, a.queue) {
			t.Errorf("%q %q has %q, and %q %q has %q", ns1, name1, a, ns2, name2, b)
		}
	})
}

// FuzzState checks that dlock can show each lock, whatever its keys contain.
func FuzzState(f *testing.F) {
	const holder = `{"token":"t","mode":{"kind":"exclusive"},"ttl":10000,"since":5,"held":true}`
	f.Add("1", holder, "2", holder, int64(1))
	f.Add("1", strings.ReplaceAll(holder, "exclusive", "shared"), "1/x", "", int64(0))
	f.Add("1", strings.ReplaceAll(holder, `exclusive"`, `slots","n":-1`), "", `{"token":"t"}`, int64(-1))
	f.Add("x", `{"start":-9223372036854775808,"result":{},"after_success":9223372036854775807}`, "y", "null", int64(1<<63-1))
	f.Fuzz(func(t *testing.T, id1, value1, id2, value2 string, revision int64) {
		k, err := (&Backend{}).keys("j")
		if err != nil {
			t.Fatal(err)
		}
		var pairs []pair
		for _, dir := range []string{k.queue, k.runs} {
			pairs = append(pairs, pair{Key: []byte(dir + id1), Value: []byte(value1), Created: revision, Lease: revision},
				pair{Key: []byte(dir + id2), Value: []byte(value2), Created: 3})
		}
		s := newState(k, result{pairs: pairs})
		st := s.status(1e15)
		if len(st.Holders)+len(st.Waiters) != len(s.entries) {
			t.Errorf("%d holders and %d waiters of %d entries", len(st.Holders), len(st.Waiters), len(s.entries))
		}
		for i := range s.entries {
			queue.Decide(s.modes(), i)
		}
	})
}

// TestReplacedLeader checks that a renewal counts only if the leader that answered was still in office. The server here
// answers the first renewal as one that was replaced.
func TestReplacedLeader(t *testing.T) {
	t.Parallel()
	var renewals atomic.Int32
	l := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/keepalive") {
			fmt.Fprintf(w, `{"result":{"header":{"raft_term":"%d"},"TTL":"10"}}`, min(2, renewals.Add(1)))
			return
		}
		fmt.Fprint(w, `{"header":{"raft_term":"2"},"succeeded":true,"responses":[{"response_range":{"kvs":[{"key":"ai8x","create_revision":"5"}]}}]}`) // "j/1"
	}))
	t.Cleanup(l.Close)
	o, err := ParseURL(strings.Replace(l.URL, "http", "etcd", 1))
	if err != nil {
		t.Fatal(err)
	}
	b := New(o)
	defer b.Close()
	h := &hold{b: b, keys: keys{"j", "j/", ".dlock/j/"}, entry: entry{key: "j/1", created: 5, info: info{Owner: backend.Owner{Kind: backend.Run}}}}
	if _, err := h.Renew(t.Context()); err != nil || renewals.Load() != 2 {
		t.Errorf("%d renewals, %v; want 2", renewals.Load(), err)
	}
}
