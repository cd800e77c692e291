//go:build full && linux

package sweep

import (
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dlock/dlock/testkit/relay"
)

// fault is what happens at one request. Except with SIGTERM or a slow server, its connection passes nothing after that.
type fault struct {
	name    string
	signal  syscall.Signal // that the victim gets first
	applied bool           // the server gets the request
	late    bool           // the server gets it when the victim has ended
	reset   bool           // otherwise the connection stays open
	slow    bool           // its answer and all later ones take slowAnswer, also on other connections
}

const slowAnswer = 1200 * time.Millisecond

var slow = fault{name: "slow", slow: true}

var faults = []fault{
	{name: "drop", reset: true},
	{name: "cut", applied: true, reset: true},
	{name: "hole"},
	{name: "mute", applied: true},
	{name: "late", late: true},
	{name: "kill", signal: syscall.SIGKILL, reset: true},
	{name: "kill-after", signal: syscall.SIGKILL, applied: true, reset: true},
	{name: "term", signal: syscall.SIGTERM},
	slow,
}

// harmless reports whether dlock must behave as if nothing had happened.
func (f fault) harmless() bool { return f.signal == 0 }

func (f fault) kills() bool { return f.signal == syscall.SIGKILL }

// injector is the victim's way to the service.
type injector struct {
	*point
	mu      sync.Mutex
	process *process // nil when it has ended, so that its guard meets no fault
	delayed []relay.Request
}

// victim runs the dlock that meets the fault, on host a.
func (p *point) victim(args ...string) result { return p.victimThen(func(result) {}, args...) }

// victimThen also calls then, before a late request arrives.
func (p *point) victimThen(then func(result), args ...string) result {
	in := &injector{point: p}
	env := []string{"DLOCK_BACKEND=" + in.listen()}
	if p.kills() { // otherwise, the default TTL exposes a lock that was left behind
		env = append(env, "DLOCK_TTL=5")
	}
	in.mu.Lock()
	in.process = p.start("a", env, args...)
	in.mu.Unlock()
	r := in.process.wait()
	in.mu.Lock()
	in.process = nil
	in.mu.Unlock()
	p.victimEnded.Store(true)
	then(r)
	for _, request := range in.delayed {
		request.Deliver()
		p.note("the late request has arrived")
	}
	return r
}

var readable = regexp.MustCompile(`[ -~]{3,}`)

// listen returns a URL that leads through relays. Each counts its own requests.
func (in *injector) listen() string {
	url := in.url
	for _, addr := range in.faulty {
		r := relay.New(in.t, addr)
		var count atomic.Int64
		r.Intercept(func(request relay.Request) {
			n := count.Add(1)
			in.requests.Store(n)
			start := string(request.Data[:min(len(request.Data), 200)])
			in.note("  request %d: %s", n, strings.Join(readable.FindAllString(start, -1), " "))
			if n == in.at {
				in.strike(r, request)
			}
		})
		url = strings.Replace(url, addr, r.Addr(), 1)
	}
	return url
}

func (in *injector) strike(r *relay.Relay, request relay.Request) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.process == nil {
		return
	}
	in.note("  FAULT: %s", in.name)
	if first := !in.hit.Swap(true); first && in.signal != 0 {
		in.endInDoubt.Store(in.kills() || !in.hasEnded("a"))
		_ = in.process.cmd.Process.Signal(in.signal) // it may just have ended
		time.Sleep(50 * time.Millisecond)            // so that the signal arrives before the reply
	}
	if in.signal == syscall.SIGTERM {
		return
	}
	if in.slow {
		r.DelayReplies(slowAnswer)
		return
	}
	request.Silence()
	if in.late {
		in.delayed = append(in.delayed, request)
	}
	if in.applied {
		request.Deliver()
	}
	if in.reset {
		request.Reset()
	}
}
