package record_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
)

func TestUnknownFieldsSurvive(t *testing.T) {
	const entry = `{"token":"%[1]s","%[1]s1":1,"mode":{"kind":"shared","%[1]s2":1},"owner":{"kind":"run","%[1]s3":1}}`
	s := &memorytest.Server{}
	s.Put("", "j", `{"fence":1,"top":1,"holders":[`+fmt.Sprintf(entry, "h")+`],"queue":[`+fmt.Sprintf(entry, "w")+`],"last":{"start":1,"r1":1,"result":{"r2":1}}}`)
	backendtest.MustAcquire(t, s.Open(""), backendtest.Request("j", backendtest.Shared))
	for _, field := range strings.Fields("top h1 h2 h3 w1 w2 w3 r1 r2") {
		if got := s.Text("", "j"); strings.Count(got, `"`+field+`":1`) != 1 {
			t.Errorf("%s is not once in %s", field, got)
		}
	}
	if last := backendtest.InspectOne(t, s.Open(""), "j").Last; last.Tracked {
		t.Error("the run of an earlier release has become tracked")
	}
}

func TestNewerFormat(t *testing.T) {
	for _, stored := range []string{`{"version":2}`, `{"fence":"a","version":2}`, `{"holders":[{"version":2}]}`, `{"last":{"start":[],"version":2}}`} {
		if _, err := record.Decode([]byte(stored)); !errors.Is(err, backend.ErrNewerFormat) {
			t.Errorf("%s: %v", stored, err)
		}
	}
}

func TestTailOfFirstRelease(t *testing.T) {
	r, err := record.Decode([]byte(`{"holders":[{"token":"t","owner":{"kind":"run"},"expires":9,"tail":true}]}`))
	if err != nil || r.Holders[0].Owner != (backend.Owner{Kind: backend.Detached, MinHold: true}) || !bytes.Contains(record.Encode(r), []byte(`"tail":true`)) {
		t.Fatalf("%s, %v", record.Encode(r), err)
	}
	if s := r.Status("j", 10); s.Listed() {
		t.Errorf("after its end: %+v", s)
	}
}

func TestForgetAfterClockWasSetBack(t *testing.T) {
	s := &memorytest.Server{Ahead: time.Hour}
	b := s.Open("")
	h := backendtest.MustAcquire(t, b, exclusive())
	backendtest.MustRelease(t, h)
	s.Ahead = 0
	if err := b.(backend.Forgetter).Forget(t.Context(), "j"); err != nil {
		t.Fatal(err)
	}
	if next := backendtest.MustAcquire(t, b, exclusive()).Grant().Fence; next <= h.Grant().Fence {
		t.Errorf("fencing token %d after %d", next, h.Grant().Fence)
	}
}
