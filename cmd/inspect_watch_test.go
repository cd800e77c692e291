package cmd

import (
	"context"
	"io"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlock/dlock/cmd/internal/show/status"
)

func TestWatchWaitsForEachSlowRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval, answerTime = 2 * time.Second, 5 * time.Second
		var (
			began  = time.Now()
			mu     sync.Mutex
			starts []time.Duration
		)
		read := func(ctx context.Context) status.Report {
			mu.Lock()
			starts = append(starts, time.Since(began))
			mu.Unlock()
			select {
			case <-time.After(answerTime):
			case <-ctx.Done():
			}
			return status.Report{}
		}
		w := &watcher{app: newApp(nil, io.Discard, io.Discard), opts: &inspectOptions{interval: duration(interval)}, read: read}
		signals := make(chan os.Signal, 1)
		time.AfterFunc(15*time.Second, func() { signals <- syscall.SIGTERM })
		w.run(signals)

		synctest.Wait()
		if want := []time.Duration{0, 7 * time.Second, 14 * time.Second}; !slices.Equal(starts, want) {
			t.Errorf("the reads began at %v, want %v", starts, want)
		}
	})
}
