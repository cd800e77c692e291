package runner

import (
	"os"
	"testing"

	"github.com/dlock/dlock/internal/boottime"
)

// killedInSearch is a job that the guard kills while the loop looks for its processes.
type killedInSearch struct {
	job
	command *Command
}

func (killedInSearch) reap() {}

func (j killedInSearch) over() bool {
	j.command.stopAt.kill = boottime.Now()
	return true
}

func TestClientIsReportedIfTheGuardKillsFirst(t *testing.T) {
	c := &Command{guard: &Guard{pid: os.Getpid()}, events: make(chan Event, 1)}
	l := &loop{Command: c, job: killedInSearch{command: c}}
	l.stop.clients = []Named{{PID: os.Getpid(), Command: "docker"}}
	l.step()
	close(c.events)
	if e := <-c.events; e.Kind != OnlyClient {
		t.Errorf("got %+v, want a report of the client", e)
	}
}
