package torture

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration"
)

func now() int64 { return int64(boottime.Now()) }

// programs is the directory of the programs that Main has built.
var programs string

// Program returns the path of a program of the harness, or of dlock itself ("dlock"). TORTURE_DLOCK may name another dlock,
// to see whether a new fault shows a flaw of an earlier release.
func Program(name string) string {
	if other := os.Getenv("TORTURE_DLOCK"); name == "dlock" && other != "" {
		return other
	}
	return filepath.Join(programs, name)
}

// Main builds the programs and runs the tests. A package with tests of this kind calls it
// from TestMain.
func Main(m *testing.M) int {
	dir, err := os.MkdirTemp("", "dlock-torture-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	programs = dir
	for name, source := range map[string]string{"section": "section", "broken": "broken", "dlock": "../.."} {
		if err := integration.Build(filepath.Join(dir, name), source); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return m.Run()
}

// process is a lock program that runs a section.
type process struct {
	*exec.Cmd
	flavour string
	log     string     // see Choice.Log
	struck  sync.Mutex // held while a fault befalls it or its guard
	hold    *hold
	said    output
}

// output is the standard error of a process. It can be read while the process runs.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(text []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(text)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// runs reports whether the PID of the process is still its own.
func (p *process) runs() bool { return p.Process != nil && p.Process.Signal(syscall.Signal(0)) == nil }

// family reports whether the section has processes that outlive its first one.
func (p *process) family() bool {
	return p.flavour == "child" || p.flavour == "setsid" || p.flavour == "cleared"
}

// processes is a contender that starts one lock program after the other.
func (r *run) processes(contender int) {
	random := r.random(contender)
	for !r.stopped() {
		r.gate.RLock()
		c := &Choice{Random: random, Mode: r.Service.anyMode(random), Work: between(random, 0, 10*time.Millisecond), Flavour: "plain"}
		if random.IntN(40) == 0 { // long enough for faults, renewals and losses
			c.Work = between(random, 100*time.Millisecond, 1500*time.Millisecond)
		}
		if random.IntN(4) == 0 {
			c.Flavour = []string{"child", "setsid"}[random.IntN(2)]
		}
		c.Log = filepath.Join(r.dir, fmt.Sprint("log-", uuid.NewString()))
		way := r.Service.Ways[contender%len(r.Service.Ways)]
		p := r.startProcess(contender, r.Locker(way, c), c)
		r.add(p)
		r.awaitProcess(p)
		r.remove(p)
		r.gate.RUnlock()
	}
}

// startProcess starts one lock program.
func (r *run) startProcess(contender int, args []string, c *Choice) *process {
	id := uuid.NewString()
	args = append(args, r.section, string(r.resource), string(c.Mode.Kind), strconv.Itoa(c.Mode.N),
		strconv.FormatInt(c.Work.Milliseconds(), 10), c.Flavour)
	p := &process{Cmd: exec.Command(args[0], args[1:]...), flavour: c.Flavour, log: c.Log}
	p.Env = append(os.Environ(), "TORTURE_ID="+id, r.debugLog)
	p.Stderr = &p.said
	p.WaitDelay = 10 * time.Second // a section that lives on has stderr
	p.hold = r.begin(id, contender)
	if err := daemon.StartChild(p.Cmd); err != nil {
		r.t.Error(err)
	}
	return p
}

// awaitProcess waits for the end of a lock program, and judges it.
func (r *run) awaitProcess(p *process) {
	if p.Process == nil {
		return
	}
	err := p.Wait()
	p.hold.how = fmt.Sprintf("dlock %d: %s: %v; %s", p.Process.Pid, strings.Join(p.Args, " "), err, p.said.String())
	r.finish(p.hold, err == nil)
	r.tally.processes.Add(1)
	logged, _ := os.ReadFile(p.log) // most have none
	_ = os.Remove(p.log)
	said := p.said.String() + string(logged)
	if why := cmp.Or(r.wrong(err, said), wrongLog(string(logged))); why != "" {
		r.t.Errorf("%s: %s\n%s", strings.Join(p.Args, " "), why, said)
	}
}

// wrong tells what is wrong with the end of a lock program, whatever has befallen it.
func (r *run) wrong(err error, said string) string {
	if strings.Contains(said, "panic") || strings.Contains(said, "DATA RACE") || strings.Contains(said, "section:") {
		return "it says so"
	}
	exit := (*exec.ExitError)(nil)
	if !errors.As(err, &exit) {
		if errors.Is(err, exec.ErrWaitDelay) {
			return "a process of the section outlived it"
		}
		return ""
	}
	switch code := exit.ExitCode(); code {
	case 64, 70, 77, 126, 127:
		return fmt.Sprint("exit code ", code)
	}
	return ""
}

func (r *run) add(p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.live[p] = true
}

func (r *run) remove(p *process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.live, p)
}

// alive lists the lock programs that run now.
func (r *run) alive() []*process {
	r.mu.Lock()
	defer r.mu.Unlock()
	var list []*process
	for p := range r.live {
		if p.runs() {
			list = append(list, p)
		}
	}
	return list
}

func (p *process) kill() { _ = p.Process.Kill() }

// killAll ends a lock program and what it started.
func (p *process) killAll() {
	for _, pid := range descendants(p.Process.Pid) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

// children lists the processes that a process has started.
func children(pid int) []int {
	var all []int
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, task := range tasks {
		text, _ := os.ReadFile(task)
		for _, field := range strings.Fields(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				all = append(all, child)
			}
		}
	}
	return all
}

// guard is the child of a dlock that guards, commands are its others without the copier.
func (p *process) split() (guard int, commands []int) {
	for _, child := range children(p.Process.Pid) {
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", child))
		if strings.HasPrefix(string(name), "lock-guard") {
			guard = child
		} else if !strings.HasPrefix(string(name), copierName) {
			commands = append(commands, child)
		}
	}
	return guard, commands
}

// anyMode returns a random mode that the service supports.
func (s *Service) anyMode(random interface{ IntN(int) int }) backend.Mode {
	switch n := random.IntN(6); {
	case s.ExclusiveOnly:
	case n == 0:
		return backend.Mode{Kind: backend.Shared}
	case n == 1:
		return backend.Mode{Kind: backend.Slots, N: slotCount}
	}
	return backend.Mode{Kind: backend.Exclusive}
}

// Dlock returns command lines of dlock for Config.Locker: with a TTL, a
// log, a patience, a period, an outer run, a job without an environment, or as a script that locks itself, by chance.
func Dlock() func(way string, c *Choice) []string {
	program := Program("dlock")
	return func(way string, c *Choice) []string {
		args := []string{program, "-q", "-b", way, "run", "--grace", "200ms", "--ttl", []string{shortTTL.String(), longTTL.String()}[c.Random.IntN(2)]}
		switch c.Mode.Kind {
		case backend.Shared:
			args = append(args, "-s")
		case backend.Slots:
			args = append(args, "--slots", fmt.Sprint(c.Mode.N))
		}
		last := []string{lockName}
		if c.Random.IntN(3) == 0 {
			last = []string{"--log", c.Log, lockName}
		}
		switch c.Random.IntN(30) {
		case 0:
			args = append(args, "-n")
		case 1:
			args = append(args, "-w", "0.2")
		case 2: // most of them release the lock without a run
			if c.Mode.Kind == backend.Exclusive { // others cannot have it
				args = append(args, "--once-per", "300ms")
			}
		case 3, 4:
			return append([]string{program, "-q", "-b", way, "run", "--ttl", shortTTL.String(), fmt.Sprint("outer", c.Random.Uint32())}, append(args, last...)...)
		case 5, 6, 7:
			c.Flavour = "cleared"
			c.prolong()
		case 8, 9, 10:
			c.Flavour = "plain" // nothing keeps the lock after the normal end of a script
			c.prolong()
			args[slices.Index(args, "run")] = "acquire"
			return selfLocking(append(args, "-w", "60s"))
		default:
			args = append(args, "-w", "60s")
		}
		return append(args, last...)
	}
}

// prolong makes some sections long enough for a fault that aims at them, and for the next holder to meet them.
func (c *Choice) prolong() {
	if c.Random.IntN(4) == 0 {
		c.Work = between(c.Random, 100*time.Millisecond, shortTTL*3/2)
	}
}
