package testscripts

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/testkit/backendtest"
)

// sequence runs dlock for TestRandomCommands, and compares it with the model. The log of a failed test shows every command.
type sequence struct {
	t        *testing.T
	dir, url string
	random   *rand.Rand
	modes    []mode
	locks    []*modelLock

	codes    map[int]bool // the exit codes so far
	parties  int
	acquired []*party // all that dlock acquire has granted
	jobs     map[*party]*modelJob
	grants   map[*party]grant
}

type grant struct {
	Token string
	Fence uint64
}

// modelJob is a dlock run. Its command writes its grant to a file, and reads its exit code from input.
type modelJob struct {
	*exec.Cmd
	input io.WriteCloser
	ended chan struct{}
}

func newSequence(t *testing.T, url string, seed int) *sequence {
	s := &sequence{
		t: t, dir: t.TempDir(), url: url, random: rand.New(rand.NewPCG(uint64(seed), 0)),
		codes: map[int]bool{}, jobs: map[*party]*modelJob{}, grants: map[*party]grant{},
	}
	s.modes = [][]mode{{exclusiveMode, exclusiveMode, sharedMode}, {exclusiveMode, sharedMode, twoSlots, twoSlots, threeSlots}}[seed%2]
	s.locks = []*modelLock{{name: "a"}, {name: pick(s, []string{"A", "a/b", "a.lock", "a:q", "{a}"})}} // services might confuse them
	return s
}

func pick[T any](s *sequence, list []T) T { return list[s.random.IntN(len(list))] }

func (s *sequence) newParty() *party {
	s.parties++
	return &party{id: s.parties, mode: pick(s, s.modes), lock: s.anyLock()}
}

// anyLock mostly returns the first lock, so that commands meet each other.
func (s *sequence) anyLock() *modelLock { return s.locks[s.random.IntN(6)/5] }

func (s *sequence) command(args ...string) *exec.Cmd {
	s.t.Log("dlock", strings.Join(args, " "))
	c := dlock(s.dir, s.url, args...)
	c.Stderr = s.t.Output()
	return c
}

// call runs dlock, checks its exit code and returns its output.
func (s *sequence) call(want int, args ...string) []byte {
	s.t.Helper()
	c := s.command(args...)
	out, err := c.Output()
	s.codes[want] = true
	if c.ProcessState.ExitCode() != want {
		s.t.Fatalf("%v, want exit code %d", err, want)
	}
	return out
}

func (s *sequence) grantFile(p *party) string { return filepath.Join(s.dir, fmt.Sprint("grant", p.id)) }

func (s *sequence) startJob(p *party, flags ...string) {
	// Every job has the same command, since --once-per distinguishes commands.
	const script = `echo $DLOCK_TOKEN $DLOCK_FENCE >"$GRANT"; read code; exit $code`
	c := s.command(slices.Concat([]string{"run", string(p.mode), "--reason", fmt.Sprint(p.id)}, flags, []string{p.lock.name, "-c", script})...)
	c.Env = append(os.Environ(), "GRANT="+s.grantFile(p))
	input, err := c.StdinPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	j := &modelJob{c, input, make(chan struct{})}
	s.jobs[p] = j
	go func() {
		_ = c.Wait() // awaitEnd reads ProcessState
		close(j.ended)
	}()
	s.t.Cleanup(func() {
		_ = c.Process.Signal(syscall.SIGTERM) // fails if it has ended
		input.Close()
		<-j.ended
	})
}

func (s *sequence) signal(p *party, sig syscall.Signal) {
	s.t.Logf("job %d: %v", p.id, sig)
	if err := s.jobs[p].Process.Signal(sig); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sequence) exit(p *party, code int) {
	s.t.Logf("job %d: exit %d", p.id, code)
	if _, err := fmt.Fprintln(s.jobs[p].input, code); err != nil {
		s.t.Fatal(err)
	}
}

// awaitEnd checks the exit code of a job as a shell reports it, and that only a holder has run its command.
func (s *sequence) awaitEnd(p *party, want int) {
	s.t.Helper()
	s.codes[want] = true
	j := s.jobs[p]
	backendtest.Receive(s.t, j.ended, fmt.Sprintf("job %d ends with exit code %d", p.id, want))
	got := j.ProcessState.ExitCode()
	if status := j.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		got = 128 + int(status.Signal())
	}
	if ran := exists(s.grantFile(p)); got != want || ran != p.holds() {
		s.t.Fatalf("job %d: exit code %d, ran: %v; want %d, %v", p.id, got, ran, want, p.holds())
	}
}

// granted checks that the fencing token is larger than all earlier ones of the lock.
func (s *sequence) granted(p *party, g grant) {
	s.t.Helper()
	for other, earlier := range s.grants {
		if other.lock == p.lock && earlier.Fence >= g.Fence {
			s.t.Fatalf("%v got the fencing token %d after %v got %d", p, g.Fence, other, earlier.Fence)
		}
	}
	s.grants[p] = g
}

// awaitStart waits for the command of a job that has got the lock.
func (s *sequence) awaitStart(p *party) {
	s.t.Helper()
	var g grant
	backendtest.Eventually(s.t, fmt.Sprintf("job %d starts", p.id), func() bool {
		text, _ := os.ReadFile(s.grantFile(p))
		_, err := fmt.Sscanf(string(text), "%s %d\n", &g.Token, &g.Fence)
		return err == nil
	})
	s.granted(p, g)
}

// compare waits until dlock inspect shows what the model says.
func (s *sequence) compare() {
	s.t.Helper()
	var want, got []view
	for _, l := range s.locks {
		for _, p := range l.holders {
			if _, known := s.grants[p]; !known {
				s.awaitStart(p)
			}
		}
		want = append(want, l.view())
	}
	if !backendtest.Poll(patience, func() bool { got = s.inspect(); return slices.Equal(got, want) }) {
		s.t.Fatalf("dlock inspect shows\n%+v, want\n%+v", got, want)
	}
	for _, l := range s.locks {
		for _, p := range l.waiters {
			if exists(s.grantFile(p)) {
				s.t.Fatalf("job %d runs without the lock", p.id)
			}
		}
	}
}

// shownLock and shownParty are the output of dlock inspect --json.
type shownLock struct {
	Name             string
	Holders, Waiters []shownParty
	LastRun          *struct {
		ExitCode *int `json:"exit_code"`
	} `json:"last_run"`
	OncePer []shownPeriod `json:"once_per"`
}

// shownPeriod has no LastStart if all starts have found the lock busy.
type shownPeriod struct {
	LastStart *struct{} `json:"last_start"`
}

type shownParty struct {
	Mode struct {
		Kind string
		N    int
	}
	Owner struct{ Reason string }
	Left  float64 `json:"left_seconds"`
}

func (s *sequence) inspect() []view {
	s.t.Helper()
	var shown struct{ Locks []shownLock }
	out, err := dlock(s.dir, s.url, "inspect", "--json", s.locks[0].name, s.locks[1].name).Output()
	if err == nil {
		err = json.Unmarshal(out, &shown)
	}
	if err != nil {
		s.t.Fatalf("dlock inspect: %v\n%s", err, out)
	}
	var views []view
	for _, l := range s.locks {
		if i := slices.IndexFunc(shown.Locks, func(x shownLock) bool { return x.Name == l.name }); i >= 0 {
			views = append(views, shown.Locks[i].view())
			s.checkLeases(shown.Locks[i])
		}
	}
	return views
}

// checkLeases wants each lock of dlock acquire to last as long as its longest TTL. A sequence takes minutes at most.
func (s *sequence) checkLeases(l shownLock) {
	s.t.Helper()
	for _, h := range l.Holders {
		left := time.Duration(h.Left) * time.Second
		for _, p := range s.acquired {
			if fmt.Sprint(p.id) == h.Owner.Reason && p.holds() && (left-p.ttl).Abs() > 15*time.Minute {
				s.t.Fatalf("the lease of %v has %v left, want about %v", p, left, p.ttl)
			}
		}
	}
}

func (l shownLock) view() view {
	v := newView(partiesOf(l.Holders), partiesOf(l.Waiters))
	v.started = slices.ContainsFunc(l.OncePer, func(p shownPeriod) bool { return p.LastStart != nil })
	if l.LastRun != nil {
		code := unknownCode
		if l.LastRun.ExitCode != nil {
			code = *l.LastRun.ExitCode
		}
		v.lastRun = fmt.Sprint("exit code ", code)
	}
	return v
}

func partiesOf(shown []shownParty) (list []*party) {
	for _, p := range shown {
		id, _ := strconv.Atoi(p.Owner.Reason) // 0 is no party of the model
		flag := "--" + p.Mode.Kind
		if p.Mode.N > 0 {
			flag += fmt.Sprint("=", p.Mode.N)
		}
		list = append(list, &party{id: id, mode: mode(flag)})
	}
	return list
}
