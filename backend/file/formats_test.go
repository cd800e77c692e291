package file

import (
	"errors"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/quick"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
)

func statePath(b *Backend, name string) string {
	return filepath.Join(b.opts.Dir, "j"+stateSuffix, name)
}

// stateText returns a file of the lock j, or "" if it is missing.
func stateText(b *Backend, name string) string {
	data, _ := os.ReadFile(statePath(b, name))
	return string(data)
}

func TestEachFieldOfAnOwnerSurvives(t *testing.T) {
	err := quick.Check(func(o backend.Owner, revoker string, tracked bool) bool {
		s := &stored{}
		s.Holders = []record.Holder{{Token: "a", Mode: shared, Owner: o, RevokedBy: revoker, Tracked: tracked}, {Token: "b", Mode: shared}}
		s.Last = &record.Run{Start: 1, Tracked: !tracked}
		got, err := parseRecord(s.format())
		var w record.Waiter
		err = errors.Join(err, decode(string(encode(&record.Waiter{Token: "a", Owner: o}, (*codec).waiter)), &w, (*codec).waiter))
		return err == nil && reflect.DeepEqual(got, s) && w.Owner == o
	}, &quick.Config{Rand: rand.New(rand.NewSource(1))})
	if err != nil {
		t.Error(err)
	}
}

func TestUnknownFieldsLastAsLongAsTheirSubject(t *testing.T) {
	b := newBackend(t)
	h := mustAcquire(t, b, backendtest.Detached(request("j", shared), time.Hour))
	editRecords(t, b, func(s *stored) {
		s.unknown, s.rest = []attribute{{"", "of_record", "x"}, {h.Grant().Token, "of_holder", "y"}}, "7 more "
	})
	for _, held := range []bool{true, false} {
		if !held {
			mustRelease(t, h)
		}
		mustRelease(t, mustAcquire(t, b, request("j", shared)))
		text := stateText(b, recordName)
		if !strings.Contains(text, "of_record") || !strings.HasSuffix(text, " 7 more ") || strings.Contains(text, "of_holder") != held {
			t.Errorf("held %v: %s", held, text)
		}
	}
}

func TestNewerFilesAreLeftAlone(t *testing.T) {
	for name, text := range map[string]string{
		recordName: "dlock-record-2\n{}", periodName: "dlock-period-2 new", legacyRecordName: `{"holders":7,"version":3}`,
	} {
		b := newBackend(t)
		writeFile(t, statePath(b, name), text)
		old, load := b.LoadPeriod(t.Context(), "j")
		_, swap := b.SwapPeriod(t.Context(), "j", old, []byte("{}"), time.Hour)
		for _, err := range []error{load, swap, b.Forget(t.Context(), "j")} {
			if got := stateText(b, name); !errors.Is(err, backend.ErrNewerFormat) || got != text {
				t.Errorf("%s: %v, and the file contains %q", name, err, got)
			}
		}
	}
}

const legacyToken = "4c7d9a52-5cf0-4f2f-9d3c-0d6b2f6a1f11"

// withLegacyHolder returns a backend in which the first release holds one slot of the lock j.
func withLegacyHolder(t *testing.T, boot, fields string) *Backend {
	b := newBackend(t)
	writeFile(t, statePath(b, legacyRecordName), fmt.Sprintf(`{"version":1,"name":"j","boot":%q,"fence":41,"holders":[`+
		`{"token":%q,"mode":{"kind":"slots","n":1},"fence":41,"since":1,"ttl":3600000000000,%s}]}`, boot, legacyToken, fields))
	return b
}

func TestDetachedLockOfTheFirstRelease(t *testing.T) {
	lease := fmt.Sprint(`"expires":`, now().Add(time.Hour))
	b := withLegacyHolder(t, legacyBoot(), lease+`,"owner":{"kind":"detached"}`)
	mustBeBusy(t, b, request("j", exclusive))
	if s := inspectOne(t, b, "j"); s.Fence != 41 {
		t.Errorf("fencing token %d, want 41", s.Fence)
	}
	h, err := b.Attach(t.Context(), "j", legacyToken, 2*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Renew(t.Context()); err != nil || inspectOne(t, b, "j").Holders[0].Left <= time.Hour {
		t.Errorf("not renewed: %v", err)
	}
	mustRelease(t, h)
	h = mustAcquire(t, b, noWait(request("j", exclusive)))
	mustRelease(t, h)
	if got := stateText(b, legacyRecordName); !strings.HasSuffix(got, fmt.Sprintf(`"fence":%d}`, h.Grant().Fence)) {
		t.Errorf("after the fencing token %d: %s", h.Grant().Fence, got)
	}

	tail := lease + `,"owner":{"kind":"run"},"tail":true`
	if s := inspectOne(t, withLegacyHolder(t, legacyBoot(), tail), "j"); len(s.Holders) != 1 || !s.Holders[0].Owner.MinHold {
		t.Errorf("a lock of --min-hold: %+v", s)
	}
	mustRelease(t, mustAcquire(t, withLegacyHolder(t, "an earlier boot", tail), noWait(request("j", exclusive))))
}

func TestRunOfTheFirstReleaseEndsWithItsProcess(t *testing.T) {
	b := withLegacyHolder(t, legacyBoot(), `"owner":{"kind":"run"}`)
	live, err := os.Create(statePath(b, legacyProcessPrefix+legacyToken))
	if err = errors.Join(err, flock(live, unix.LOCK_EX)); err != nil {
		t.Fatal(err)
	}
	mustBeBusy(t, b, request("j", backendtest.Slots(1)))
	if _, err := b.Revoke(t.Context(), "j", legacyToken, false); err != nil || !strings.Contains(stateText(b, legacyRecordName), `"revoked":true`) {
		t.Errorf("not revoked: %v", err)
	}
	unlock(live)
	mustRelease(t, mustAcquire(t, b, noWait(request("j", exclusive))))
}

func TestFirstReleaseRefusesWhileItCannotSeeAHolder(t *testing.T) {
	for _, b := range []*Backend{newBackend(t), withLegacyHolder(t, legacyBoot(), `"expires":1`)} {
		refuses := func() bool { return strings.HasPrefix(stateText(b, legacyRecordName), `{"version":2`) }
		for i, req := range []backend.Request{
			request("j", exclusive), request("j", shared), request("j", backendtest.Slots(2)), backendtest.Detached(request("j", exclusive), time.Hour),
		} {
			h := mustAcquire(t, b, req)
			during := refuses()
			if mustRelease(t, h); during != (i > 0) || refuses() {
				t.Errorf("%v, detached %v: refused %v while held, and %v afterwards", req.Mode, req.Detached, during, refuses())
			}
		}
	}
}

func FuzzParseLegacy(f *testing.F) {
	f.Add([]byte(legacyBarrier))
	f.Add([]byte(`{"version":1,"fence":1,"holders":[{"token":"a","mode":{"kind":"slots"}},null]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, _ := parseLegacy(data)
		for _, h := range r.Holders {
			if !h.Mode.Valid() || !r.used() {
				t.Errorf("%q gives the holder %+v", data, h)
			}
		}
	})
}
