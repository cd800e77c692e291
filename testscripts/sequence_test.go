package testscripts

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestSequenceOfBuilds starts six builds in a random order. Package engine tries many more orders, in virtual time.
func TestSequenceOfBuilds(t *testing.T) {
	t.Parallel()
	for _, b := range backends {
		if !isTestedInDepth(b.name) {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			testBuilds(t, b.start(t)(t.TempDir(), 1))
		})
	}
}

func testBuilds(t *testing.T, url string) {
	for seed := range uint64(repetitions(2, 8)) {
		random, dir, name := rand.New(rand.NewPCG(seed, 78)), t.TempDir(), fmt.Sprint("site", seed)
		cancels := seed%2 == 1
		var all sync.WaitGroup
		for number := 101; number <= 106; number++ {
			flag := []string{"--exclusive", "--supersede", "--replace"}[random.IntN(3)]
			asks, cancelled := time.Duration(random.IntN(300))*time.Millisecond, cancels && random.IntN(2) == 0
			c := dlock(dir, url, "run", flag, "--sequence", fmt.Sprint(number), name, "-c", fmt.Sprintf("echo %d >>started; sleep 0.1", number))
			var said strings.Builder
			c.Stderr = &said
			all.Go(func() {
				time.Sleep(asks) // any order is right
				if err := c.Start(); err != nil {
					t.Error(err)
					return
				}
				if cancelled {
					time.AfterFunc(asks, func() { _ = c.Process.Signal(syscall.SIGTERM) })
				}
				_ = c.Wait()
				code, mustRun := c.ProcessState.ExitCode(), number == 106 && !cancels
				if code != 0 && !cancelled && (code != 76 || mustRun) {
					t.Errorf("seed %d: %d %s exits with %d\n%s", seed, number, flag, code, &said)
				}
			})
		}
		all.Wait()
		wantExit(t, dlock(dir, url, "run", name, "touch", "started"), 0)
		started := strings.Fields(read(t, filepath.Join(dir, "started")))
		if !slices.IsSorted(started) || (!cancels && !slices.Contains(started, "106")) {
			t.Errorf("seed %d: the order of the starts is %v", seed, started)
		}
	}
}
