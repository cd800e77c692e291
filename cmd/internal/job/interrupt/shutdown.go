package interrupt

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/dlock/dlock/backend/request/patience"
)

const (
	// sameRequest is the time within which further signals belong to the first. timeout(1) signals dlock, and then its group.
	sameRequest = time.Second
	// lastTry is what held.Lock.Release still needs after the end of its context.
	lastTry = 500 * time.Millisecond
)

// Shutdown remembers whether dlock was asked to end during a job. The runner takes the same signals for the command.
type Shutdown chan os.Signal

// WatchShutdown begins to watch for SIGTERM and SIGINT.
func WatchShutdown() Shutdown {
	s := make(Shutdown, 1)
	Notify(s, syscall.SIGTERM, syscall.SIGINT)
	return s
}

// JobEnded adds the signals that may have meant something else to the job, such as a reload.
func (s Shutdown) JobEnded() { Notify(s, syscall.SIGHUP, syscall.SIGQUIT) }

// Note adds a signal that may have come before WatchShutdown.
func (s Shutdown) Note(sig os.Signal) {
	select {
	case s <- sig:
	default:
	}
}

// UntilSignal returns a context that ends at a signal. Once stop has returned, Context still sees that signal.
func (s Shutdown) UntilSignal() (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case sig := <-s:
			s.Note(sig)
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}

// Context returns the context for recording and releasing. They get patience.AfterSignal from now or from the signal,
// whichever is later. Another signal during that time ends them.
func (s Shutdown) Context() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.Background())
	go func() {
		var first time.Time
		var over <-chan time.Time
		for ctx.Err() == nil {
			select {
			case <-s:
				if over == nil {
					first = time.Now()
					over = time.After(patience.AfterSignal - lastTry)
				} else if time.Since(first) >= sameRequest {
					cancel(errShutdown)
				}
			case <-over:
				cancel(errShutdown)
			case <-ctx.Done():
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// CleanupContext is Shutdown.Context for cleaning up where no job has run. It counts the signals from now on.
func CleanupContext() (context.Context, context.CancelFunc) {
	s := WatchShutdown()
	s.JobEnded()
	return s.Context()
}

var errShutdown = errors.New("the lock service has not answered, and dlock was asked to end")
