package zookeeper

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/internal/boottime"
)

// frame returns a frame of the server with more bytes after the first 16.
func frame(first, second uint32, third uint64, more int) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(16+more))
	b = binary.BigEndian.AppendUint32(b, first)
	b = binary.BigEndian.AppendUint32(b, second)
	b = binary.BigEndian.AppendUint64(b, third)
	return append(b, make([]byte, more)...)
}

// TestWireReadsAlong receives the same frames in pieces of different sizes.
func TestWireReadsAlong(t *testing.T) {
	t.Parallel()
	var talk []byte
	for _, f := range [][]byte{
		frame(0, 10_000, 0x1234, 21), // the greeting: 10 s
		frame(1, 0, 0, 0),            // answers the second frame
		frame(0xFFFFFFFF, 0, 0, 30),  // a watch fires
		frame(0xFFFFFFFE, 0, 0, 0),   // answers a ping, the third
		frame(2, 0, 0, 5000),         // answers the fourth
	} {
		talk = append(talk, f...)
	}
	for size := 1; size <= len(talk); size = max(size+1, size*5/4) {
		now := at(0)
		b := &Backend{clock: func() boottime.Instant { return now }}
		s := &session{b: b, life: t.Context()}
		w := &wire{greeting: retry.Sent(t.Context(), ""), s: s}
		for i := range 4 {
			w.sent = append(w.sent, at(float64(i)))
		}
		for from := 0; from < len(talk); from += size {
			w.scan(talk[from:min(from+size, len(talk))])
		}
		if s.id != 0x1234 || s.clock.granted != 10*time.Second || s.clock.base != at(0) {
			t.Fatalf("pieces of %d: session %x, granted %v, from %v", size, s.id, s.clock.granted, s.clock.base)
		}
		if len(w.sent) != 0 || len(s.clock.answered) != 3 || s.clock.answered[2] != at(3) {
			t.Fatalf("pieces of %d: answered %v, not answered %v", size, s.clock.answered, w.sent)
		}
	}
}

func FuzzWire(f *testing.F) {
	f.Add(frame(0, 1000, 1, 3), 2)
	f.Add(frame(0xFFFFFFFF, 0, 0, 0), 1)
	f.Add([]byte{0, 0, 0, 1, 9, 9, 9}, 3)
	f.Fuzz(func(t *testing.T, data []byte, size int) {
		if size < 1 {
			return
		}
		b := &Backend{clock: boottime.Now}
		s := &session{b: b, id: 1}
		s.life, s.markEnded = context.WithCancel(t.Context())
		s.markEnded() // otherwise the session would close its connection, and has none
		w := &wire{greeting: retry.Sent(t.Context(), ""), s: s, sent: make([]boottime.Instant, 3)}
		for ; len(data) > size; data = data[size:] {
			w.scan(data[:size])
		}
		w.scan(data)
		if len(w.frame) >= headSize {
			t.Errorf("%d bytes are kept", len(w.frame))
		}
	})
}

// TestWireHoldsAnswersUntilWatchesAreSet checks that Read waits after a reconnection until the client library has
// set its watches again.
func TestWireHoldsAnswersUntilWatchesAreSet(t *testing.T) {
	t.Parallel()
	for _, end := range []struct {
		name string
		by   func(*wire)
	}{
		{"watches set", func(w *wire) { w.Write(frame(7, 101, 0, 0)) }},
		{"closed", func(w *wire) { w.Close() }},
	} {
		t.Run(end.name, func(t *testing.T) {
			ours, theirs := net.Pipe()
			defer theirs.Close()
			go io.Copy(io.Discard, theirs)
			s := &session{b: &Backend{clock: boottime.Now}, life: t.Context()}
			s.watched = map[string]bool{"/x": true}
			w := &wire{Conn: ours, greeting: retry.Sent(t.Context(), ""), s: s, sent: make([]boottime.Instant, 1)}
			w.scan(frame(0, 10_000, 0x1234, 21))
			read := make(chan struct{})
			go func() { w.Read(make([]byte, 4)); close(read) }()
			w.Write(frame(6, 4, 0, 0)) // another request does not end that
			w.mu.Lock()
			holds := w.watching != nil
			w.mu.Unlock()
			if !holds {
				t.Error("answers come in before the watches are set")
			}
			end.by(w)
			w.mu.Lock()
			holds = w.watching != nil
			w.mu.Unlock()
			if holds {
				t.Error("answers are still held back")
			}
			ours.Close()
			<-read
		})
	}
}

// TestHoldersReconnectFirst compares the pauses of a holder with those of others, which must not take all connections
// that a server accepts from one host.
func TestHoldersReconnectFirst(t *testing.T) {
	t.Parallel()
	holder, waiter, rejected := &session{}, &session{}, &session{dialErr: notServing}
	holder.holds.Store(true)
	holder.watched = map[string]bool{"/x": true}
	waiter.watched = holder.watched
	waiter.clock.granted = 30 * time.Second
	pause := func(s *session, tried int) time.Duration {
		return (&hosts{s: s, servers: []string{"a", "b"}, tried: tried}).pause()
	}
	if first := pause(holder, 0); first != 0 {
		t.Errorf("a holder waits for %v before it reconnects", first)
	}
	for tried := 0; tried < 100; tried += 2 {
		for who, s := range map[string]*session{"waiter": waiter, "rejected client": rejected} {
			if h, other := pause(holder, tried), pause(s, tried); other < 5*h || other < time.Second {
				t.Errorf("after %d tries, a holder pauses for %v, and a %s for %v", tried, h, who, other)
			}
		}
	}
}
