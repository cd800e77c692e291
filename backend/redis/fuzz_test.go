package redis

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

// FuzzReply reads replies, here as JSON. Each one is a state that can be shown, or one of our errors.
func FuzzReply(f *testing.F) {
	const holder, request = `0b7d4a1e 7 3 - `, `shared 2000 run host {\"user\":\"u\"}`
	for _, s := range []string{
		`["state", "9000", "7", "3 1m0s:2 web%202", [["` + holder + request + `", 2000]], ["5000 4 ` + request + `"]]`,
		`["state", "5", "x", "3 crashed ", [["", 9000000000000000000], ["` + holder + `", -1]], ["", "1 2 3"]]`,
		`["slots", "1", "slots:3"]`, `["mode", "1", "shared"]`, `["state", 1, 2, "3", [null, 1, "x", [[]]], {"a":1}]`,
		`[]`, `["held"]`, `"x"`, `["withdrawn", 2]`, `["\u001b", 2]`,
		`["state", "9223372036854775807", "1", "-9223372036854775807 1h:1 h", [["t 1 -9223372036854775807 revoked slots:3 99999999999999999 run h {\"pid\":1e99}", 9223372036854775807]], []]`,
		"[\"mode\",0,\"\x7f\"]", // found by fuzzing: the message contained the control character
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := parse(values(text))
		if err == nil {
			err = decodeTake(r).refusal()
		}
		if err != nil {
			known := errors.Is(err, backend.ErrLost) || errors.Is(err, backend.ErrInvalid) || errors.Is(err, backend.ErrUnavailable) ||
				errors.Is(err, backend.ErrDenied) || errors.Is(err, backend.ErrRevoked)
			if !known || strings.ContainsFunc(err.Error(), unicode.IsControl) {
				t.Errorf("%s: %v", text, err)
			}
			return
		}
		s := status("j", "key", decodeInspect(r))
		if len(s.Holders) != len(r.list(4)) || len(s.Waiters) != len(r.list(5)) {
			t.Errorf("%s: %+v", text, s)
		}
		for _, h := range s.Holders {
			if h.Leased != (h.Left >= 0) {
				t.Errorf("%s: %+v", text, h)
			}
		}
		if s.Last != nil && s.Last.Ago < 0 {
			t.Errorf("%s: the last run was in the future: %+v", text, s.Last)
		}
		if !slices.IsSortedFunc(s.Holders, func(a, b backend.Holder) int { return cmp.Compare(b.Held, a.Held) }) {
			t.Errorf("%s: not in order: %+v", text, s.Holders)
		}
	})
}

// values returns what the client library returns for a reply.
func values(text string) any {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if d.Decode(&v) != nil {
		return nil
	}
	var convert func(v any) any
	convert = func(v any) any {
		switch x := v.(type) {
		case json.Number:
			n, _ := x.Int64()
			return n
		case []any:
			for i := range x {
				x[i] = convert(x[i])
			}
		}
		return v
	}
	return convert(v)
}

// FuzzKeys checks that the key of STATE contains the name of the lock, and that two locks share no key.
func FuzzKeys(f *testing.F) {
	f.Add("dlock", "a", "dlock", "b", false)
	f.Add("", "a{b}", "", "a", true)
	f.Add("a", "b}:{c", "a:{b", "c", false)
	f.Add("", "dlock:{a}", "dlock", "a", false)
	f.Add("", "x:{y}:q", "x", "y", false)
	f.Add("", "0:{0}", "0", "0", false) // found by fuzzing: two locks shared a key
	f.Add("", "{}a", "", "{", true)
	f.Add("", "a:raw", "dlock", "a", false)
	f.Fuzz(func(t *testing.T, ns1, name1, ns2, name2 string, cluster bool) {
		all := func(ns, name string) lockKeys {
			b := &Backend{opts: Options{Namespace: ns, Cluster: cluster}}
			k, err := b.keys(name, "t")
			if err != nil || ns != "" && backend.CheckName(ns) != nil {
				return nil
			}
			if got, ok := b.nameOf(k[keyState]); !ok || got != name {
				t.Errorf("%q %q has %q, which reads as %q, %v", ns, name, k[keyState], got, ok)
			}
			for _, key := range k[:keyWithdrawn+1] {
				if cluster && hashTag(key) != hashTag(k[keyLock]) {
					t.Errorf("%q and %q are in two slots", key, k[keyLock])
				}
			}
			return k[:keyWithdrawn+1]
		}
		first, second := all(ns1, name1), all(ns2, name2)
		for _, key := range first {
			if (ns1 != ns2 || name1 != name2) && slices.Contains(second, key) {
				t.Errorf("%q %q and %q %q share %q", ns1, name1, ns2, name2, key)
			}
		}
	})
}
