package session

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/renew/held"
	"github.com/dlock/dlock/runner"
)

// granted is a lock that only has a grant.
type granted backend.Grant

func (g granted) Grant() backend.Grant                         { return backend.Grant(g) }
func (granted) Renew(context.Context) (backend.Lease, error)   { return backend.Lease{}, nil }
func (granted) Release(context.Context, *backend.Result) error { return nil }

func kept(t *testing.T, name string, g backend.Grant) Lock {
	t.Helper()
	l, err := held.Keep(t.Context(), granted(g), held.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Stop() })
	return Lock{Lock: l, Name: name}
}

// commandEnv returns the environment of a command that runs under the lock name, also as a map.
func commandEnv(t *testing.T, name string, env []string) (list []string, byName map[string]string) {
	t.Helper()
	l := Locks{
		List:    []Lock{kept(t, name, backend.Grant{Token: "token-of-" + name, Fence: 7})},
		Service: backend.Limits{Kind: "file", Address: "file:///d"},
	}
	list, byName = l.environ(env, "id-of-"+name), map[string]string{}
	for _, v := range list {
		key, value, _ := strings.Cut(v, "=")
		if _, twice := byName[key]; twice {
			t.Errorf("%s is there twice", key)
		}
		byName[key] = value
	}
	return list, byName
}

func heldNames(t *testing.T, text string) []string {
	t.Helper()
	var held []heldEntry
	if err := json.Unmarshal([]byte(text), &held); err != nil {
		t.Fatalf("DLOCK_HELD=%s: %v", text, err)
	}
	var names []string
	for _, h := range held {
		names = append(names, h.Name)
	}
	return names
}

func TestInnermostLockWins(t *testing.T) {
	before := []string{"A=1", "DLOCK_NAMES=mine", "EMPTY=", "DLOCK_NAME=foreign", "odd"}
	outer, vars := commandEnv(t, "outer", before)
	if vars["DLOCK_NAME"] != "outer" || vars["DLOCK_FENCE"] != "7" || vars["DLOCK_BACKEND_KIND"] != "file" || vars["DLOCK_NAMES"] != "mine" || vars["A"] != "1" {
		t.Errorf("outer: %q", outer)
	}
	inner, vars := commandEnv(t, "inner", outer)
	if vars["DLOCK_NAME"] != "inner" || vars["DLOCK_TOKEN"] != "token-of-inner" {
		t.Errorf("inner: %q", inner)
	}
	if got := heldNames(t, vars["DLOCK_HELD"]); !slices.Equal(got, []string{"outer", "inner"}) {
		t.Errorf("held: %v", got)
	}
	if !slices.Equal(before, []string{"A=1", "DLOCK_NAMES=mine", "EMPTY=", "DLOCK_NAME=foreign", "odd"}) {
		t.Errorf("our own environment was changed: %q", before)
	}
}

func TestForeignHeldIsDropped(t *testing.T) {
	for _, foreign := range []string{"", "yes", "{}", `"x"`, "[", "null", `[1] 2`} {
		_, vars := commandEnv(t, "j", []string{"DLOCK_HELD=" + foreign})
		if got := heldNames(t, vars["DLOCK_HELD"]); !slices.Equal(got, []string{"j"}) {
			t.Errorf("DLOCK_HELD=%q: held %v", foreign, got)
		}
	}
}

func TestEachLockIsInTheEnvironment(t *testing.T) {
	l := Locks{List: []Lock{kept(t, "deploy", backend.Grant{Fence: 3}), kept(t, "db", backend.Grant{Fence: 9})}}
	env := strings.Join(l.environ(nil, "id"), "\n")
	for _, want := range []string{"DLOCK_NAME=deploy\n", "DLOCK_FENCE=3\n", `"name":"db"`, `"fence":9`} {
		if !strings.Contains(env, want) {
			t.Errorf("%q is missing in\n%s", want, env)
		}
	}
}

func TestEarliestDeadlineCounts(t *testing.T) {
	short, long := backend.Lease{Sent: boottime.Now(), TTL: time.Hour}, backend.Lease{Sent: boottime.Now(), TTL: 2 * time.Hour}
	for _, leases := range [][]backend.Lease{{short, long}, {long, short}, {{}, short}, {short, {}}} {
		s := &session{}
		for _, lease := range leases {
			s.List = append(s.List, kept(t, "j", backend.Grant{Lease: lease}))
		}
		if kill, end := s.deadline(); kill != short.KillAt() || end != short.Deadline() {
			t.Errorf("%v: deadline %v, %v; want that of %v", leases, kill, end, short)
		}
	}
}

func TestStoredCode(t *testing.T) {
	for want, out := range map[int]Outcome{
		0:                   {},
		3:                   {Result: runner.Result{Code: 3, Terminated: true}},
		143:                 {Result: runner.Result{Terminated: true}},
		backend.ExitUnknown: {Result: runner.Result{CodeUnknown: true}},
		ExitMaxRun:          {Result: runner.Result{Cause: runner.MaxRun, CodeUnknown: true}},
		ExitLost:            {Lost: backend.ErrRevoked},
	} {
		if got := out.storedCode(); got != want {
			t.Errorf("%+v is stored as %d, want %d", out, got, want)
		}
	}
}

// Linux starts no command with a longer variable. The guard of each run still finds its mark.
func TestHeldFitsIntoTheEnvironment(t *testing.T) {
	entries := make([]heldEntry, 1000)
	for i := range entries {
		entries[i] = heldEntry{Name: strings.Repeat("n", 200), Run: "outer"}
	}
	entries[999].Name = "main"
	outer := addHeld(nil, entries...)
	inner := addHeld([]string{"DLOCK_HELD=" + outer}, heldEntry{Name: strings.Repeat("i", 250), Run: "inner"})
	for _, value := range []string{outer, inner} {
		if len(value) > longestHeld || len(value) < longestHeld-400 || !json.Valid([]byte(value)) || !strings.Contains(value, `"main"`) {
			t.Errorf("%d bytes, which end with %s", len(value), value[max(0, len(value)-500):])
		}
	}
}
