package cmd

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/cmd/internal/ui"
	"github.com/dlock/dlock/renew/held"
)

func TestOutageOfManyLocksTakesFewLines(t *testing.T) {
	var out bytes.Buffer
	events := &runEvents{ui: &ui.Printer{Out: &out, Verbose: true}, opts: &jobOptions{name: "j"}}
	kept := map[string]held.Options{}
	for i := range 300 {
		name := fmt.Sprint("lock", i)
		kept[name] = events.keep(name)
	}
	expect := func(lines int, last string, event func(name string)) {
		t.Helper()
		var all sync.WaitGroup
		for name := range kept {
			all.Go(func() { event(name) })
		}
		all.Wait()
		events.ui.Flush()
		if said := out.String(); strings.Count(said, "\n") != lines || !strings.Contains(said, last) {
			t.Errorf("want %d lines with %q, got:\n%.500s", lines, last, said)
		}
		out.Reset()
	}
	down := backend.ErrUnavailable
	for range 2 {
		expect(1, "retrying", func(name string) { kept[name].OnError(down) })
		expect(1, "stopping the command in 10s", func(name string) { kept[name].OnRisk(down, 10*time.Second) })
		expect(0, "", func(name string) {
			if name != "lock7" {
				kept[name].OnError(nil)
			}
		})
		expect(1, "warning", func(name string) {
			if name == "lock7" {
				kept[name].OnError(nil)
			}
		})
	}
	expect(4, "j: further locks of this run are lost", func(name string) { events.Lost(name, down) })
	events.Finishing()
	expect(0, "", func(name string) { kept[name].OnRisk(down, 10*time.Second) })
	expect(4, "could not be released", func(name string) { events.ReleaseFailed(name, down, backend.Lease{TTL: time.Minute}) })
	expect(4, "another job may have run", func(name string) { events.ReleaseFailed(name, backend.ErrLost, backend.Lease{}) })
}
