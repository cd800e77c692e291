package debuglog

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// logOf returns what events logs.
func logOf(t *testing.T, f Format, events func()) string {
	var log strings.Builder
	virtualtime.Test(t, func(t *testing.T) {
		o := NewOutput(&log, f)
		defer Start(o)()
		events()
		if err := o.Close(); err != nil {
			t.Error(err)
		}
	})
	return log.String()
}

func TestOffAllocatesNothing(t *testing.T) {
	err, began := errors.Join(errors.New("no"), errors.New("answer")), time.Now()
	if n := testing.AllocsPerRun(100, func() {
		Event("attempt", Lock("job"), Server("host"), Took(began), Until("left", boottime.Now()), Err(err), slog.Int("n", 1000))
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestValuesAreMasked(t *testing.T) {
	const url = "redis://:pass word@host"
	for _, isJSON := range []bool{false, true} {
		for value, hidden := range map[string]string{
			"cannot use " + url:                            "word",
			"postgres://host/db?password=hunter2":          "hunter2",
			"session 6f1c2a90-51d4-4a0e-9b7e-0c53c1f0a7aa": "51d4",
			"/job/6f1c2a9051d44a0e9b7e0c53c1f0a7aa__lock":  "51d4",
			"two\nlines\x1b[2J":                            "\x1b",
			"##[error]":                                    "##[",
		} {
			log := logOf(t, Format{JSON: isJSON, Args: []string{url}}, func() { Event("event", Lock(value), Err(errors.New(value))) })
			if strings.Contains(log, hidden) || strings.Count(log, "\n") != 1 {
				t.Errorf("%q is logged as %q", value, log)
			}
		}
	}
}

func TestOnlyPauseOfTheProcessIsLogged(t *testing.T) {
	log := logOf(t, Format{}, func() {
		time.Sleep(time.Minute)
		synctest.Wait()
		Event("idle")
		current.Load().lastSeen.Add(-int64(7 * time.Second))
		Event("resumed")
	})
	if lines := strings.Split(strings.TrimSpace(log), "\n"); len(lines) != 3 || !strings.HasSuffix(lines[1], `CPU time" for=7s`) {
		t.Errorf("the log is:\n%s", log)
	}
}

// gate is a writer that blocks until it's opened.
type gate struct {
	opened  chan struct{}
	written strings.Builder
}

func (g *gate) Write(line []byte) (int, error) {
	<-g.opened
	return g.written.Write(line)
}

func TestBlockedOutput(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		g := &gate{opened: make(chan struct{})}
		o := NewOutput(g, Format{})
		defer Start(o)()
		began := time.Now()
		Event("first")
		synctest.Wait()
		for range queueLength + 7 {
			Event("renewed")
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the events have waited for %v", waited)
		}
		if err := o.Flush(); err == nil || time.Since(began) > time.Second/2 {
			t.Errorf("Flush returns %v after %v", err, time.Since(began))
		}
		close(g.opened)
		if err := o.Close(); err != nil || strings.Count(g.written.String(), `dropped" count=7`+"\n") != 1 {
			t.Errorf("%v; the dropped lines aren't counted:\n%.300s", err, &g.written)
		}
	})
}
