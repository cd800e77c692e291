package runner

import (
	"bytes"
	"fmt"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
)

// receipt is a line that the guard or the witness writes to its parent when it is sent a signal. The guard also writes one
// when it is ready.
type receipt struct {
	signal syscall.Signal // 0: ready
	at     boottime.Instant
}

const receiptFormat = "received %d at %d"

func (r receipt) line() []byte {
	return fmt.Appendf(nil, receiptFormat+"\n", int(r.signal), int64(r.at))
}

// parseReceipts returns the receipts among the lines of text.
func parseReceipts(text []byte) []receipt {
	var list []receipt
	for line := range bytes.Lines(text) {
		var signal int
		var at int64
		if _, err := fmt.Sscanf(string(line), receiptFormat+"\n", &signal, &at); err == nil {
			list = append(list, receipt{syscall.Signal(signal), boottime.Instant(at)})
		}
	}
	return list
}

func tellParent(sig syscall.Signal) {
	_ = unix.Sendto(parentFD, receipt{sig, boottime.Now()}.line(), unix.MSG_DONTWAIT, nil)
}

// sharedSignalWait is how long a run waits for a helper to be signalled, too. Tests on busy machines wait for longer.
var sharedSignalWait = 50 * time.Millisecond

// receipts are those of one helper that were read, but not asked for yet.
type receipts []receipt

// await reports whether the helper has received the same signal as this process, or does so within sharedSignalWait.
func (list *receipts) await(own receipt, read func(time.Duration) (data []byte, alive bool)) bool {
	end := boottime.Now().Add(sharedSignalWait)
	for !list.take(own) {
		left := end.Sub(boottime.Now())
		data, alive := read(max(left, 0))
		*list = append(*list, parseReceipts(data)...)
		if !alive || left <= 0 {
			return list.take(own)
		}
	}
	return true
}

// take removes the receipts for the signal, and reports whether one of them belongs to the same request.
func (list *receipts) take(own receipt) bool {
	fresh := slices.DeleteFunc(*list, func(r receipt) bool { return own.at.Sub(r.at) >= sameRequest })
	*list = slices.DeleteFunc(fresh, func(r receipt) bool { return r.signal == own.signal })
	return len(*list) < len(fresh)
}
