package file

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/retry"
)

// memory is what a waiter has seen of the holders. If somebody removes the files of the lock, or restores older ones,
// the waiter still waits for these holders: for leases until they end, and for processes until they unlock the old
// lock file.
type memory struct {
	last     *stored // nil until the lock was busy
	holders  []backend.Holder
	leases   contend.LastSeen
	lockFile *os.File // open, but not locked
	fence    uint64
	vanished bool // the holders may still be at work
}

// check notes whether s is older than the last record.
func (m *memory) check(s *stored) {
	if m.last != nil && m.last.BootedAt != 0 && (s.BootedAt == 0 || s.Boot == m.last.Boot && s.Written < m.last.Written) {
		m.vanish()
	}
}

// see notes the holders of a busy lock.
func (m *memory) see(l *lock, s *stored) {
	if m.check(s); m.vanished {
		return
	}
	var ttl time.Duration
	for _, h := range s.Holders {
		if h.Expires != 0 {
			ttl = max(ttl, h.TTL)
		}
	}
	m.last, m.holders, m.fence = s, s.Status(l.name, s.now).Holders, max(m.fence, s.Fence)
	m.leases.Held(m.holders, ttl)
	if m.lockFile == nil {
		d, name := l.lockFile()
		m.lockFile, _ = d.openFile(name, d.lockFlags()) // if it is missing, the record names the holders
	}
}

// vanish notes that the files of the lock are gone.
func (m *memory) vanish() {
	if m.last != nil {
		m.last, m.vanished = nil, true
		m.leases.Vanished()
	}
}

// outlast waits until the holders of a vanished lock have ended.
func (m *memory) outlast(ctx context.Context) error {
	if err := retry.Sleep(ctx, m.leases.Left()); err != nil {
		return err
	}
	if m.lockFile != nil {
		if err := flockContext(ctx, m.lockFile, unix.LOCK_EX); err != nil {
			return err
		}
	}
	m.close()
	m.vanished = false
	return nil
}

func (m *memory) close() {
	unlock(m.lockFile)
	m.lockFile = nil
}
