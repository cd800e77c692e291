package debuglog

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	queueLength = 2048 // lines; further ones are dropped
	// flushTimeout keeps the delay of an exit within a second, even if both a file and stderr block.
	flushTimeout = 500 * time.Millisecond
)

var errBlocked = errors.New("writing takes too long")

// Output writes the log to one place, from a goroutine of its own.
type Output struct {
	format  Format
	handler atomic.Pointer[slog.Handler]
	queue   chan entry
	dropped atomic.Int64
	closed  chan struct{}
}

// entry is either a line or a call of Flush.
type entry struct {
	line    slog.Record
	flushed chan<- error
}

// NewOutput returns an Output that writes to w until it's closed.
func NewOutput(w io.Writer, f Format) *Output {
	o := &Output{format: f, queue: make(chan entry, queueLength), closed: make(chan struct{})}
	o.Redirect(w)
	go o.writeQueue()
	return o
}

// Redirect sends the lines that haven't been written yet to w.
func (o *Output) Redirect(w io.Writer) { o.handler.Store(new(o.format.handler(w))) }

func (o *Output) add(line slog.Record) {
	select {
	case o.queue <- entry{line: line}:
	default:
		o.dropped.Add(1)
	}
}

func (o *Output) writeQueue() {
	var firstErr error
	for {
		select {
		case <-o.closed:
			return
		case e := <-o.queue:
			o.writeDropped()
			if e.flushed != nil {
				e.flushed <- firstErr
			} else if err := o.write(e.line); err != nil {
				firstErr = cmp.Or(firstErr, err)
				o.dropped.Add(1)
			}
		}
	}
}

func (o *Output) writeDropped() {
	if count := o.dropped.Load(); count > 0 && o.write(newLine("lines were dropped", slog.Int64("count", count))) == nil {
		o.dropped.Add(-count)
	}
}

func (o *Output) write(line slog.Record) error {
	return (*o.handler.Load()).Handle(context.Background(), line)
}

// Flush briefly waits until the queued lines are written. The error says why lines are missing.
func (o *Output) Flush() error {
	timeout := time.After(flushTimeout)
	flushed := make(chan error, 1)
	select {
	case o.queue <- entry{flushed: flushed}:
	case <-timeout:
		return errBlocked
	}
	select {
	case err := <-flushed:
		return err
	case <-timeout:
		return errBlocked
	}
}

// Close is Flush for the last time.
func (o *Output) Close() error {
	defer close(o.closed)
	return o.Flush()
}
