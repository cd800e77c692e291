package zookeeper

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/go-zookeeper/zk"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/queue"
	"github.com/dlock/dlock/testkit/backendtest"
)

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

// FuzzEntries checks that any nodes give an ordered queue without duplicates.
func FuzzEntries(f *testing.F) {
	const id = "0123456789abcdef0123456789abcdef"
	for _, s := range []string{
		"_c_" + id + "-lock-0000000004 _c_" + id + "__lock__0000000005", "_c_" + id + "-lock-0000000004", "_d_" + id + "-s-lock-0000000001 _d_" + id + "__lock__0000000002",
		"_d_" + id + "-n3-__WRIT__0000000009", "_c_" + id + "-n99999999999999999999-__WRIT__0000000009", "_c_" + id + "-__READ__-2147483648", "_c_" + id + "-n0-__WRIT__0000000001",
		"x-lock-0000000001 a__rlock__0000000001 b__READ__0000000001 lock-lock-0000000001 _now_0000000001", "_c_" + id + "-n3-__READ__0000000001",
		"_c_" + id + "-lock-0000000004 _c_" + id + "-s-lock-0000000004 _c_" + id + "__lock__0000000005",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		nodes := strings.Fields(text)
		slices.Sort(nodes)
		nodes = slices.Compact(nodes) // as on a server
		list := parse(nodes)
		seen := map[string]bool{}
		for i, p := range list {
			if seen[p.node] || !slices.Contains(nodes, p.node) {
				t.Errorf("%q: %q in %+v", nodes, p.node, list)
			}
			seen[p.node] = true
			if i > 0 && list[i-1].number > p.number {
				t.Errorf("%q is not in order: %+v", nodes, list)
			}
			if p.token == "" {
				continue
			}
			if !p.mode.Valid() {
				t.Errorf("%q: %+v", nodes, p)
			}
			again := parse(p.asDetached().nodes())
			if len(again) != 1 || again[0].mode != p.mode || again[0].token != p.token || again[0].number != p.number || !again[0].detached {
				t.Errorf("%q: %+v detached is %+v", nodes, p, again)
			}
		}
		if n := queue.Holders(queueOf(list)); len(list) > 0 && n == 0 {
			t.Errorf("%q: there are no holders", nodes)
		}
	})
}

// FuzzNode checks that any data gives a holder with an owner and without negative times.
func FuzzNode(f *testing.F) {
	for _, s := range []string{
		`{"token":"t","ttl_ms":10000,"owner":{"kind":"run"}}`, ``, `null`, `[]`, `{"ttl_ms":9e99}`, `{"ttl_ms":9223372036854775807}`, `{"until_ms":9223372036854775807}`,
		`{"since_ms":-9223372036854775808,"held":true}`, `{"ttl_ms":-1,"until_ms":-9223372036854775808}`, `{"fence":18446744073709551615}`,
	} {
		f.Add([]byte(s), int64(1e12), int64(1e12))
	}
	f.Add([]byte(`{}`), int64(-9e18), int64(9e18))
	f.Fuzz(func(t *testing.T, data []byte, mtime, now int64) {
		e, err := decode(data, &zk.Stat{Mtime: mtime, Ctime: mtime, Czxid: 5}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range []entry{{}, {token: "t"}, {detached: true, token: "t"}} {
			h := showHolder(p, e, now)
			if h.Held < 0 || h.Owner.Kind == "" || h.Fence == 0 || p.detached && h.Left <= 0 {
				t.Errorf("%q of %v: %+v", data, p, h)
			}
		}
		if e.unreadable && (e.entryData != entryData{}) {
			t.Errorf("%q is bad, and yet %+v", data, e.entryData)
		}
		if e.TTL > 0 && (e.lease() <= 0 || e.Until > mtime && mtime > 0 && e.lease() < backend.Millis(e.Until-mtime)) {
			t.Errorf("%q lasts %v", data, e.lease())
		}
	})
}

// FuzzNodeNames checks that each lock has its own node, that ZooKeeper accepts it, and that the name of the lock
// can be found from it.
func FuzzNodeNames(f *testing.F) {
	f.Add("", "a", "", "b")
	f.Add("a", "b/c", "a/b", "c")
	f.Add("", "zookeeper", "", ".")
	f.Add("", "x-lock-0000000001", "..", "\U0001F512")
	f.Add("%2F", "/", "/", "%2F")
	f.Add("", "/lock-0000000000", "0", "0") // found by fuzzing: the lock was stored below another lock
	f.Fuzz(func(t *testing.T, ns1, name1, ns2, name2 string) {
		node := func(ns, name string) string {
			b := &Backend{opts: Options{Namespace: ns}}
			if backend.CheckName(name) != nil || ns != "" && backend.CheckName(ns) != nil {
				return ""
			}
			dir := b.lock(nil, name).dir
			last := dir[strings.LastIndexByte(dir, '/')+1:]
			if got, ok := b.lockName(last); !ok || got != name {
				t.Errorf("%q %q is %q, which reads as %q, %v", ns, name, dir, got, ok)
			}
			for level := range strings.SplitSeq(dir[1:], "/") {
				bad := func(r rune) bool {
					return unicode.IsControl(r) || r > 0xffff || r >= 0xe000 && r <= 0xf8ff || r >= 0xfff0
				}
				if level == "" || level == "." || level == ".." || strings.ContainsFunc(level, bad) || isEntry(level) || dir == "/zookeeper" {
					t.Errorf("%q %q is %q", ns, name, dir)
				}
			}
			return dir
		}
		one, other := node(ns1, name1), node(ns2, name2)
		if one != "" && one == other && (ns1 != ns2 || name1 != name2) {
			t.Errorf("%q %q and %q %q share %q", ns1, name1, ns2, name2, one)
		}
	})
}

func TestParseURL(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]Options{
		"zk://h":                          {Addrs: []string{"h:2181"}},
		"zk://h:2182/":                    {Addrs: []string{"h:2182"}},
		"zk://[::1]/a/b":                  {Addrs: []string{"[::1]:2181"}, Chroot: "/a/b"},
		"zk://h/a%20b?recipe=rwlock":      {Addrs: []string{"h:2181"}, Chroot: "/a b", Recipe: ReadWrite},
		"zk://u:p%40w@h/a":                {Addrs: []string{"h:2181"}, Chroot: "/a", AuthScheme: "digest", Auth: "u:p@w"},
		"zk://h?auth=digest:u:p":          {Addrs: []string{"h:2181"}, AuthScheme: "digest", Auth: "u:p"},
		"zk://h?auth=ip:1.2.3.4&acl=open": {Addrs: []string{"h:2181"}, AuthScheme: "ip", Auth: "1.2.3.4", Open: true},
	} {
		if got, err := ParseURL(address); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v\nwant %+v", address, got, err, want)
		}
	}
	if got, err := ParseURL("zk://a,b:2182,[::1]:2183/x"); err != nil || !reflect.DeepEqual(got.Addrs, []string{"a:2181", "b:2182", "[::1]:2183"}) {
		t.Errorf("several hosts: %+v, %v", got, err)
	}
}

func TestParseURLRefuses(t *testing.T) {
	t.Parallel()
	for _, address := range []string{
		"zk://", "zk:///a", "zk:h", "zk://h#secret", "zk://h/a//b", "zk://h/../b", "zk://h/%F0%9F%98%80", "zk://h/zookeeper",
		"zk://h?recipe=secret", "zk://h?auth=secret", "zk://h?auth=:secret", "zk://u:secret@h?auth=digest:u:secret", "zk://h?acl=secret",
		"zk://h?p=secret@h", "zk://h?ca=/x", "zks://h?cert=x", "zks://h?ca=/does/not/exist", "zk://h?recipe=rwlock&recipe=rwlock", "zk://h:x/",
	} {
		if _, err := ParseURL(address); !errors.Is(err, backend.ErrInvalid) {
			t.Errorf("%s: %v, want %v", address, err, backend.ErrInvalid)
		} else if strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the message shows a secret: %v", address, err)
		}
	}
}

func TestAddressShowsNoSecret(t *testing.T) {
	t.Parallel()
	opts, err := ParseURL("zk://user:secret@h1/a?recipe=rwlock")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := New(opts).Limits().Address, "zk://h1:2181/a?recipe=rwlock"; got != want {
		t.Errorf("address %q, want %q", got, want)
	}
}
