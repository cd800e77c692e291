package engine

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

// memoryFile is a TokenFile.
type memoryFile struct {
	mu    sync.Mutex
	token string
}

func (f *memoryFile) Read() (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.token, nil
}

func (f *memoryFile) Write(token string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.token = token
	return nil
}

func (f *memoryFile) Swap(old, token string) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.token != old {
		return false, nil
	}
	f.token = token
	return true, nil
}

// Three copies of a script start during a step of the first. None may join it in the pause between its steps, and none may
// overwrite the token of another.
func TestScriptsWithOneTokenFileTakeTurns(t *testing.T) {
	for _, mode := range []backend.Mode{{Kind: backend.Exclusive}, {Kind: backend.Shared}, {Kind: backend.Slots, N: 4}} {
		virtualtime.Test(t, func(t *testing.T) {
			server, shared := &memorytest.Server{Latency: time.Millisecond}, new(memoryFile)
			var working atomic.Int32
			script := func(pid int) error {
				s, _ := connect(server)
				req := request(pid, backend.Detached)
				req.Mode = mode
				l, err := takeFirst(t.Context(), s, Plan{Requests: []backend.Request{req}, TokenFile: shared})
				if err != nil {
					return err
				}
				if working.Add(1) > 1 || l.Stop() != nil {
					return errors.New("it is not the only holder")
				}
				for range 2 {
					token, _ := shared.Read()
					step, err := takeFirst(t.Context(), s, stepPlan(token, uint32(pid)))
					time.Sleep(10 * time.Second)
					Undo([]Lock{step})
					if err != nil || token != l.Grant().Token {
						return fmt.Errorf("its token is gone: %v", err)
					}
					time.Sleep(10 * time.Second)
				}
				working.Add(-1)
				return s.Release(t.Context(), "j", l.Grant().Token, StepProgress{})
			}
			var all sync.WaitGroup
			for i := range 4 {
				all.Go(func() {
					time.Sleep(time.Duration(min(i, 1)) * time.Second)
					if err := script(i + 1); err != nil {
						t.Errorf("%v, script %d: %v", mode, i, err)
					}
				})
			}
			all.Wait()
		})
	}
}
