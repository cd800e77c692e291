package testscripts

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// TestRandomCommands gives each service the same random commands. After each, the exit code, whether the job ran, its
// fencing token and the output of dlock inspect must be what the model says. MODEL_SEED chooses other commands.
func TestRandomCommands(t *testing.T) {
	t.Parallel()
	services := []string{"file", "redis", "postgres"}
	if long {
		services = append(services, "mysql", "zookeeper", "consul", "etcd", "s3") // all with a queue
	}
	firstSeed, _ := strconv.Atoi(os.Getenv("MODEL_SEED"))
	for _, b := range backends {
		if !slices.Contains(services, b.name) || !isTestedInDepth(b.name) {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			at, codes := b.start(t), map[int]bool{}
			for i := range repetitions(2, 6) {
				t.Log("seed", firstSeed+i)
				s := newSequence(t, at(t.TempDir(), i+1), firstSeed+i)
				for done := 0; done < 50; {
					if pick(s, randomCommands)(s) {
						s.compare()
						done++
					}
				}
				maps.Copy(codes, s.codes)
			}
			for _, code := range []int{0, exitUsage, exitBusy, exitLost, exitSkipped, exitKilled, exitTerminated} {
				if firstSeed == 0 && !codes[code] {
					t.Errorf("no command had the exit code %d: the seeds show too little", code)
				}
			}
		})
	}
}

// randomCommands lists what a user may do next. Each reports false if it makes no sense now.
var randomCommands = []func(*sequence) bool{
	(*sequence).acquire, (*sequence).renew, (*sequence).release, (*sequence).force, (*sequence).step,
	(*sequence).start, (*sequence).start, (*sequence).start, (*sequence).start,
	(*sequence).enqueue, (*sequence).enqueue, (*sequence).leaveQueue,
	(*sequence).end, (*sequence).end, (*sequence).end, (*sequence).forget,
}

var ttls = []time.Duration{time.Hour, 2 * time.Hour, 3 * time.Hour}

func (s *sequence) acquire() bool {
	p := s.newParty()
	p.ttl = pick(s, ttls)
	code := p.lock.refusal(p.mode)
	out := s.call(code, "acquire", "-n", "--json", "--ttl", p.ttl.String(), string(p.mode), "--reason", fmt.Sprint(p.id), p.lock.name)
	if code == 0 {
		var g grant
		if err := json.Unmarshal(out, &g); err != nil {
			s.t.Fatal(err)
		}
		p.lock.grant(p)
		s.granted(p, g)
		s.acquired = append(s.acquired, p)
	}
	return true
}

// withToken chooses a recent token of dlock acquire, which may no longer hold its lock. It calls do with the exit code
// that every command with this token must have.
func (s *sequence) withToken(do func(p *party, token string, code int)) bool {
	if len(s.acquired) == 0 {
		return false
	}
	p := pick(s, s.acquired[max(0, len(s.acquired)-2):])
	code := exitLost
	if p.holds() {
		code = 0
	}
	do(p, s.grants[p].Token, code)
	return true
}

func (s *sequence) renew() bool {
	return s.withToken(func(p *party, token string, code int) {
		ttl := pick(s, ttls)
		s.call(code, "renew", "--ttl", ttl.String(), p.lock.name, token)
		p.ttl = max(p.ttl, ttl)
	})
}

func (s *sequence) release() bool {
	return s.withToken(func(p *party, token string, code int) {
		s.call(code, "release", p.lock.name, token)
		p.lock.leave(p)
	})
}

func (s *sequence) force() bool {
	held := slices.DeleteFunc(slices.Clone(s.acquired), func(p *party) bool { return !p.holds() })
	if len(held) == 0 {
		return false
	}
	p := pick(s, held)
	s.call(0, "release", "--force", "--yes", p.lock.name, s.grants[p].Token)
	p.lock.leave(p)
	return true
}

// step must not release the lock, and only counts as its last run afterward.
func (s *sequence) step() bool {
	return s.withToken(func(p *party, token string, code int) {
		if code == 0 {
			code = stepCode
			p.lock.failStep(p)
		}
		s.call(code, "run", "--token", token, p.lock.name, "-c", fmt.Sprint("exit ", stepCode))
	})
}

func (s *sequence) forget() bool {
	l := s.anyLock()
	s.call(l.forget(), "forget", l.name)
	return true
}

// start starts a job with --no-wait, which runs until end ends it.
func (s *sequence) start() bool {
	p, flags := s.newParty(), []string{"-n"}
	p.period = p.mode == exclusiveMode && s.random.IntN(3) > 0
	retry := p.period && s.random.IntN(2) == 0
	if p.period {
		flags = append(flags, "--once-per", "10h", "--skipped-exit-code", fmt.Sprint(exitSkipped))
	}
	if retry {
		flags = append(flags, "--retry-failed")
	}
	code := p.lock.refusal(p.mode)
	if code == 0 && p.period && !p.lock.isDue(retry) {
		code = exitSkipped
	}
	s.startJob(p, flags...)
	if code == 0 {
		p.lock.grant(p)
	} else {
		s.awaitEnd(p, code)
	}
	return true
}

// enqueue starts a job that has to wait. Only exclusive and shared ones do: a waiter with another number of slots would
// fail when its turn comes.
func (s *sequence) enqueue() bool {
	p := s.newParty()
	if slotsOf[p.mode] > 0 || p.lock.refusal(p.mode) != exitBusy || len(p.lock.waiters) == 3 {
		return false
	}
	s.startJob(p)
	p.lock.waiters = append(p.lock.waiters, p)
	return true
}

func (s *sequence) leaveQueue() bool {
	l := s.anyLock()
	if len(l.waiters) == 0 {
		return false
	}
	p := pick(s, l.waiters)
	s.signal(p, syscall.SIGTERM)
	s.awaitEnd(p, exitTerminated)
	l.waiters = slices.DeleteFunc(l.waiters, func(w *party) bool { return w == p })
	l.leave(p)
	return true
}

// end lets a job succeed or fail, or kills its dlock.
func (s *sequence) end() bool {
	l := s.anyLock()
	running := slices.DeleteFunc(slices.Clone(l.holders), func(p *party) bool { return p.ttl > 0 })
	if len(running) == 0 {
		return false
	}
	p, code := pick(s, running), pick(s, []int{0, 0, 3, unknownCode})
	if code == unknownCode {
		s.signal(p, syscall.SIGKILL)
		s.awaitEnd(p, exitKilled)
	} else {
		s.exit(p, code)
		s.awaitEnd(p, code)
	}
	l.endRun(p, code)
	return true
}
