package testscripts

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
)

// TestSeveralLocksUnderKills lets 20 processes take random subsets of five locks, named in random order. Some are
// killed during their command, and some while they wait with a part of their locks. A deadlock exceeds --wait.
//
// It runs alone and on one service at a time, because these processes would starve the servers of other tests.
func TestSeveralLocksUnderKills(t *testing.T) {
	for _, b := range backends {
		if isTestedInDepth(b.name) && slices.Contains([]string{"file", "redis", "postgres"}, b.name) {
			t.Run(b.name, func(t *testing.T) { testSeveralLocks(t, b.start) })
		}
	}
}

func testSeveralLocks(t *testing.T, start func(testing.TB) place) {
	const processes, rounds = 20, 3
	dir := t.TempDir()
	url := start(t)(dir, 1)
	var all sync.WaitGroup
	for p := range processes {
		random := rand.New(rand.NewPCG(41, uint64(p)))
		all.Go(func() {
			for round := range rounds {
				killAt := ""
				if round == 1 && p < 6 {
					killAt = []string{"inside", "waiting"}[p%2]
				}
				runWithSeveralLocks(t, dir, url, random, killAt)
			}
		})
	}
	all.Wait()
	if faults, err := os.ReadFile(filepath.Join(dir, "faults")); err == nil {
		t.Errorf("overlaps:\n%s", faults)
	}
	if n := strings.Count(read(t, filepath.Join(dir, "done")), "\n"); n < processes*(rounds-1) {
		t.Errorf("only %d commands ran to their end", n)
	}
}

// runWithSeveralLocks runs one dlock. If killAt is set, it kills dlock when this word appears, or else in its command.
func runWithSeveralLocks(t *testing.T, dir, url string, random *rand.Rand, killAt string) {
	args, script := randomLocks(random)
	ttl, work := "30s", "sleep 0.01; echo >>done"
	if killAt != "" {
		ttl, work = "3s", "echo inside >&2; sleep 300"
	}
	c := dlock(dir, url, append(append([]string{"run", "-v", "-w", "3m", "--ttl", ttl}, args...), "-c", script+work)...)
	log, err := os.CreateTemp(dir, "log")
	if err == nil {
		defer log.Close()
		c.Stderr = log
		err = c.Start()
	}
	if err != nil {
		t.Error(err)
		return
	}
	said := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
	if killAt != "" {
		backendtest.Poll(4*patience, func() bool {
			text := said()
			return strings.Contains(text, killAt) || strings.Contains(text, "inside") || strings.Contains(text, "error")
		})
		_ = c.Process.Kill()
	}
	if err := c.Wait(); err != nil && killAt == "" {
		t.Errorf("%v: %v\n%s", args, err, said())
	}
}

// randomLocks returns the arguments that name some locks, and shell commands that notice another holder of one. They use
// kernel locks that only the command's processes have.
func randomLocks(random *rand.Rand) (args []string, script string) {
	chosen := random.Perm(5)[:1+random.IntN(5)]
	for i, n := range chosen {
		name, mode := fmt.Sprint("lock", n), "-x"
		switch {
		case i == len(chosen)-1:
			args = append(args, name)
		case random.IntN(3) == 0:
			args, mode = append(args, "--also-shared", name), "-s"
		default:
			args = append(args, "--also", name)
		}
		script += fmt.Sprintf("exec %[1]d>>%[2]s.probe; flock -n %[3]s %[1]d || echo %[2]s >>faults\n", 3+n, name, mode)
	}
	return args, script
}
