package mysql

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
)

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

// FuzzNote checks that the note of a waiter can be read again, and cannot end its comment.
func FuzzNote(f *testing.F) {
	f.Add("ns", "a */ DROP TABLE x; -- ?", "root", "it's `#1`", int64(5))
	f.Add("", "\U0001F512\u2028\x7f", "\x1b[31m", "/*! x */", int64(1e15))
	f.Fuzz(func(t *testing.T, ns, name, user, reason string, since int64) {
		if since <= 0 || backend.CheckName(name) != nil || ns != "" && backend.CheckName(ns) != nil {
			return
		}
		b := &Backend{opts: Options{Namespace: ns}}
		owner := backend.Owner{Kind: backend.Run, User: strings.ToValidUTF8(user, ""), Reason: strings.ToValidUTF8(reason, ""), PID: 7}
		want := note{ns, name, backend.Mode{Kind: backend.Slots, N: 3}, record.Time(since), owner, time.Minute}
		comment := want.comment(b.lockID(name).queueLock)
		inside := strings.TrimSuffix(strings.TrimPrefix(comment, "/* "), " */")
		if strings.ContainsAny(inside, "?*'`#;") || strings.Contains(inside, "--") || strings.ContainsFunc(inside, func(r rune) bool { return r < ' ' || r >= 0x7f }) {
			t.Errorf("%q", comment)
		}
		if got, ok := parseNote("SELECT " + comment + " GET_LOCK('x', 5)"); !ok || got != want {
			t.Errorf("%q reads as %+v, %v", comment, got, ok)
		}
	})
}

// FuzzRow checks that a row with a token is a lock with a holder, even if the rest is damaged.
func FuzzRow(f *testing.F) {
	f.Add("t", `[{"token":"t","mode":{"kind":"exclusive"},"owner":{"kind":"run"}}]`, `{"host":"web1","start":5,"result":{"took":1,"exit_code":3}}`, int64(1e15), int64(1e15), int64(30e6), "5")
	f.Add("*", `[{"token":"a","expires":9223372036854775807,"since":-9223372036854775808},{}]`, `{"start":-9223372036854775808}`, int64(1e15), int64(-9e18), int64(-1), "x")
	f.Add("t", `{`, "{", int64(1), int64(9e18), int64(9e18), "18446744073709551615")
	f.Add("", `[{}]`, "null", int64(1), int64(1), int64(1), "0")
	f.Add("t", `null`, "7", int64(0), int64(253402214400e6), int64(0), "-1")
	f.Fuzz(func(t *testing.T, token, holders, lastRun string, now, at, ttl int64, version string) {
		st := parse(decodeStored(values{now, int64(3), version, version, token, holders, lastRun, at, at, ttl}))
		if (len(st.Holders) > 0) != (token != "") {
			t.Fatalf("%q, %q: %+v", token, holders, st)
		}
		_ = st.Last.Status(st.now)
		for _, h := range st.holders() {
			if h.Held < 0 || !h.Leased || h.Owner.Kind == backend.Foreign && h.Token != "" {
				t.Errorf("%q, %q: %+v", token, holders, h)
			}
		}
	})
}

// FuzzDefaults checks that any option file can be read, and that errors do not contain its text.
func FuzzDefaults(f *testing.F) {
	for _, s := range []string{"[client]\npassword=hunter2\n", "[client]\nuser = \"a b\"\n[x]\nuser=c", "[client-mariadb]\nssl_ca='x", "[client\n=", "\xff\x00", "!include x\n[client]\nport"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		file := filepath.Join(t.TempDir(), "my.cnf")
		if err := os.WriteFile(file, []byte("[client]\npassword = hunter2\n[x]\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readOptionFile(file)
		if err != nil && strings.Contains(err.Error(), "hunter2") || err == nil && got.values["password"] == "" && !strings.Contains(text, "password") {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	})
}
