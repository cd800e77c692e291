package redlock

import (
	"cmp"
	"strconv"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/rediscommon"
	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/backend/rules/record"
)

// outcome is the beginning of every reply. The status decides which of the other fields is set.
type outcome struct {
	status      string
	loss        rediscommon.Loss
	revoker     string
	otherServer int // the index under which this server has already received the request
	format      int // of a lock that a later release has written
}

func decodeOutcome(r redis.Reply) outcome {
	o := outcome{status: r.Text(0)}
	switch o.status {
	case "lost":
		o.loss = rediscommon.Loss(r.Text(1))
	case "revoked":
		o.revoker = r.Text(1)
	case "twice":
		o.otherServer = int(r.Number(1))
	case "newer":
		o.format = int(r.Number(1))
	}
	return o
}

// renewalView is the result of the operation renew in lua/lock.lua.
type renewalView struct {
	left time.Duration // of the lease
}

func decodeRenewal(r redis.Reply) renewalView {
	return renewalView{left: backend.Millis(r.Number(1))}
}

// lockView is the result of the function inspect in lua/lock.lua.
type lockView struct {
	state  state
	period period
}

func decodeLock(r redis.Reply) lockView {
	return lockView{state: parseState(r.List(1)), period: parsePeriod(r.List(2))}
}

// stateView is the result of the function view in lua/state.lua.
type stateView struct {
	leases     []leaseView
	mode       backend.Mode
	fence      uint64
	history    string // JSON
	historyAge time.Duration
	micros     uint64
	runs       []groupRun
	size       int64
}

func decodeState(r redis.Reply) stateView {
	slots, _ := strconv.Atoi(r.Text(2))
	return stateView{
		leases:     decodeLeases(r.List(0)),
		mode:       backend.Mode{Kind: cmp.Or(backend.Kind(r.Text(1)), backend.Exclusive), N: slots},
		fence:      parseFence(r.Text(3)),
		history:    r.Text(4),
		historyAge: max(micros(r.Number(5)), 0),
		micros:     uint64(max(r.Number(6), 0)),
		runs:       parseGroupRuns(r.List(7)),
		size:       r.Number(8),
	}
}

// leaseView is the result of the function view_lease in lua/state.lua.
type leaseView struct {
	value   string
	left    time.Duration
	claim   string // JSON, which an earlier holder may have left
	held    time.Duration
	revoked bool
	fence   uint64
	slot    int
	minHold bool
	quiet   bool
}

func decodeLeases(list redis.Reply) (leases []leaseView) {
	for i := range list {
		r := list.List(i)
		leases = append(leases, leaseView{
			value:   r.Text(0),
			left:    backend.Millis(r.Number(1)),
			claim:   r.Text(2),
			held:    micros(r.Number(3)),
			revoked: r.Number(4) == 1,
			fence:   parseFence(r.Text(5)),
			slot:    int(r.Number(6)),
			minHold: r.Number(7) == 1,
			quiet:   r.Number(8) == 1,
		})
	}
	return leases
}

func parseFence(text string) uint64 {
	n, _ := strconv.ParseUint(text, 10, 64)
	return n
}

// micros converts a time in microseconds, which is negative if it is unknown.
func micros(n int64) time.Duration {
	if n < 0 {
		return -1
	}
	return record.Time(n).Sub(0)
}
