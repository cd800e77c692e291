//go:build testall

package redis

import (
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
)

// Data of other programs stay unchanged, also under a key that dlock uses.
func TestForeignDataStay(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	b, admin := at(t, s.Addr()), s.Client()
	keys, err := b.keys("job", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range append(keys[:keyWithdrawn:keyWithdrawn], keys[keyIndex]) {
		for what, put := range map[string]func() error{
			"set":    func() error { return admin.SAdd(t.Context(), key, "a", "b").Err() },
			"string": func() error { return admin.Set(t.Context(), key, "a", 0).Err() },
		} {
			if err := put(); err != nil {
				t.Fatal(err)
			}
			before := dump(t, admin)
			for _, mode := range []backend.Mode{backendtest.Exclusive, backendtest.Shared, backendtest.Slots(2)} {
				h, err := b.Acquire(t.Context(), backendtest.NoWait(backendtest.Request("job", mode)))
				if err == nil {
					backendtest.MustRelease(t, h)
				}
			}
			_, _ = b.Revoke(t.Context(), "job", "a", true)
			_ = b.Forget(t.Context(), "job")
			_ = (&hold{b: b, keys: keys, grant: backend.Grant{Token: uuid.NewString()}}).Release(t.Context(), nil)
			if after := dump(t, admin); before[key] != after[key] {
				t.Errorf("%s at %s: %q became %q", what, key, before[key], after[key])
			}
			admin.FlushAll(t.Context())
		}
	}
}

// hasProblem wants one problem, with these words.
func hasProblem(t *testing.T, b backend.Backend, words string) {
	t.Helper()
	s := backendtest.InspectOne(t, b, "job")
	if len(s.Holders) != 1 || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], words) {
		t.Errorf("inspect: %+v, want a holder and the problem %q", s, words)
	}
}

func TestInspectFlagsAKeyWithoutExpiry(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	b := fromURL(t, server.URL())
	if err := server.Client().Set(t.Context(), "dlock:{job}", "somebody", 0).Err(); err != nil {
		t.Fatal(err)
	}
	hasProblem(t, b, "the key dlock:{job} has no expiry")
}

func TestInspectFlagsAnUnreadableRecord(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	b, client := fromURL(t, server.URL()), server.Client()
	h := backendtest.MustAcquire(t, b, backendtest.Request("job", backendtest.Exclusive))
	k, err := b.keys("job", "")
	if err != nil {
		t.Fatal(err)
	}
	text, err := client.HGet(t.Context(), k[keyState], "holder").Result()
	if err != nil || !strings.Contains(text, `{"kind"`) {
		t.Fatalf("%v: %q", err, text)
	}
	if err := client.HSet(t.Context(), k[keyState], "holder", strings.Replace(text, `{"kind"`, `["kind"`, 1)).Err(); err != nil {
		t.Fatal(err)
	}
	hasProblem(t, b, "the record of a holder cannot be read")
	backendtest.MustRelease(t, h)
}
