package crash

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/engine"
	"github.com/dlock/dlock/engine/target"
)

var example = Run{
	Locks: []engine.Taken{{Name: "a b&c=%;", Token: "1-2"}, {Name: "ü/x", Token: "3-4"}},
	Target: target.Target{
		Outage: 2 * time.Minute,
		URL:    "redis://:hunter2%zz;+@host/0?a=b&c", File: "/etc/dlock/backend", NamespaceSet: true,
	},
	Dir: "/home/\xff", Env: []string{"A=line\nbreak", "B=\xfe="}, Verbose: true,
}

func TestDecodeReturnsWhatWasEncoded(t *testing.T) {
	other := example
	other.Target.NamespaceSet, other.JSON, other.Quiet, other.Verbose = false, true, true, false
	for _, want := range []Run{example, other} {
		if got, err := Decode(bytes.NewReader(want.Encode())); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v\nwant %+v", got, err, want)
		}
	}
}

func TestDecodeRefusesEveryBeginning(t *testing.T) {
	text := example.Encode()
	for n := range len(text) {
		if _, err := Decode(bytes.NewReader(text[:n])); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Fatalf("%q: %v", text[:n], err)
		}
	}
}
