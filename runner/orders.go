package runner

import (
	"fmt"
	"strings"

	"github.com/dlock/dlock/internal/proc"
)

// orders are what the guard process must know. Each message to it is one line with all of
// them, which replaces what it knew before.
type orders struct {
	parent int    // the process that gives them; it may have ended when they are read
	group  bool   // the command leads a process group
	tree   bool   // the parent did not start the command
	pid    int    // the command's, 0 before it was started
	start  uint64 // of the command, as in proc.Process
	since  uint64 // no process of the command started earlier
	limits        // when to kill even if the parent lives
	mark   string
	tag    proc.Tag
	known  processList // further processes of the command, which may have neither the mark nor the tag

	sharedGroup int // the process group of the parent if the command is in it too, or 0

	message string // see Guard.SetMessage
	verbose bool
	cleanup bool // see Guard.SetCleanup
}

const ordersFormat = "%d %t %t %d %d %d %d %d %q %d %q %q %t %t %d"

// processList is a list of processes, as pairs of PID and start.
type processList string

// mostKnown keeps a message far smaller than the buffer of the socket.
const mostKnown = 256

func listOf(processes []proc.Process) processList {
	var text []byte
	for _, p := range processes[:min(len(processes), mostKnown)] {
		text = fmt.Appendf(text, "%d:%d ", p.PID, p.Start)
	}
	return processList(text)
}

func (l processList) processes() (list []proc.Process) {
	for pair := range strings.FieldsSeq(string(l)) {
		var p proc.Process
		if _, err := fmt.Sscanf(pair, "%d:%d", &p.PID, &p.Start); err == nil {
			list = append(list, p)
		}
	}
	return list
}

func (o orders) line() []byte {
	return fmt.Appendf(nil, ordersFormat+"\n", o.parent, o.group, o.tree, o.pid, o.start, o.since, int64(o.kill), int64(o.end),
		o.mark, o.tag, o.known, o.message, o.verbose, o.cleanup, o.sharedGroup)
}

func parseOrders(line string) (orders, error) {
	var o orders
	_, err := fmt.Sscanf(line, ordersFormat, &o.parent, &o.group, &o.tree, &o.pid, &o.start, &o.since, &o.kill, &o.end,
		&o.mark, &o.tag, &o.known, &o.message, &o.verbose, &o.cleanup, &o.sharedGroup)
	return o, err
}
