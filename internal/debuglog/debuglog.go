// Package debuglog records why a run waited, failed or was stopped. Only the command line turns it on.
//
// It must never cost a run, so Event only puts a line into a bounded queue. Never log a request body, an argument of the job
// or a receiver of --notify: the log can recognize tokens and URLs with a password, but not those.
package debuglog

import (
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/internal/debuglog/signallog"
)

const (
	// heartbeat is how often the log notes that this process is running.
	heartbeat = 500 * time.Millisecond
	// minPause is the shortest gap between two heartbeats that gets a line.
	minPause = 3 * heartbeat
)

// logger is the log while it's on.
type logger struct {
	outputs  []*Output
	lastSeen atomic.Int64 // the boottime.Instant at which this process last ran
}

var current atomic.Pointer[logger]

func init() {
	signallog.Event = func(event string, sig syscall.Signal) {
		if IsOn() && sig != unix.SIGWINCH {
			Event(event, slog.String("signal", unix.SignalName(sig)))
		}
	}
}

// Start sends all events of this process to the outputs, until stop is called.
func Start(outputs ...*Output) (stop func()) {
	l := &logger{outputs: outputs}
	l.lastSeen.Store(int64(boottime.Now()))
	current.Store(l)
	stopped := make(chan struct{})
	go func() {
		for beats := time.Tick(heartbeat); ; {
			select {
			case <-beats:
				l.notePause()
			case <-stopped:
				return
			}
		}
	}()
	return func() {
		current.CompareAndSwap(l, nil)
		close(stopped)
	}
}

// IsOn reports whether events are logged. Ask it only if an attribute takes work to prepare.
func IsOn() bool { return current.Load() != nil }

// Event logs one line, without the attributes that are empty strings. It never blocks, and allocates nothing while the log is off.
func Event(msg string, attrs ...slog.Attr) {
	if l := current.Load(); l != nil {
		l.notePause()
		l.add(msg, attrs...)
	}
}

func (l *logger) add(msg string, attrs ...slog.Attr) {
	line := newLine(msg, attrs...)
	for _, o := range l.outputs {
		o.add(line)
	}
}

// notePause logs a time in which this process didn't run. Otherwise, that would look just like a silent server.
func (l *logger) notePause() {
	now := boottime.Now()
	before := boottime.Instant(l.lastSeen.Swap(int64(now)))
	if pause := now.Sub(before); pause >= minPause {
		l.add("dlock was suspended or got no CPU time", slog.Duration("for", pause))
	}
}

// Lock is the attribute for the name of a lock.
func Lock(name string) slog.Attr { return slog.String("lock", name) }

// Server is the attribute for the address of a server.
func Server(address string) slog.Attr { return slog.String("server", address) }

// Took is the attribute for the duration of something that has just ended.
func Took(began time.Time) slog.Attr { return slog.Duration("took", time.Since(began)) }

// Until is an attribute for the time left until end. It's left out if end is zero.
func Until(key string, end boottime.Instant) slog.Attr {
	if end.IsZero() || !IsOn() {
		return slog.Attr{}
	}
	return slog.Duration(key, end.Sub(boottime.Now()))
}

// Err is the attribute for an error. It's left out if err is nil.
func Err(err error) slog.Attr {
	if err == nil || !IsOn() {
		return slog.Attr{}
	}
	return slog.String("error", err.Error())
}
