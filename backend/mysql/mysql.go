// Package mysql stores locks in MySQL or MariaDB.
//
// Each lock is one row of the table dlock_lock, in every mode, so that all modes exclude each
// other. Every change of the row is one statement that either takes a free row, or compares the
// row's version with the one that was read before.
//
// Beside the row there are three kinds of named locks (GET_LOCK). The server releases them when
// their connection ends.
//
//   - The queue lock of a lock orders the waiters. An exclusive holder keeps it, all waiters wait
//     for it, and the first waiter gets it.
//   - The alive lock of a token shows that the holder's connection lives. Such a lease does not
//     end when the server's clock is set forward.
//   - One of the holders with a shared lock or a slot keeps the shared mark. Like the queue lock of an
//     exclusive holder, it keeps out newcomers after a restore has removed the row.
//
// Named locks can only keep a client out. Only the row grants a lock.
//
// This package does not use record.Engine, which keeps the queue in the record. With 100 waiters, a
// hand-over took four times as long that way.
package mysql

import (
	"crypto/sha256"
	"encoding/hex"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/sqlcommon"
	"github.com/dlock/dlock/backend/request/pending"
	"github.com/dlock/dlock/internal/boottime"
)

// Backend stores the locks of one namespace in one database. It connects when it is first used.
type Backend struct {
	opts  Options
	clock func() boottime.Instant
	calls pending.Calls

	pool    pool
	holders holders
	waiters waiters
	marks   marks

	login    atomic.Pointer[Options] // the newest user name, password and TLS files
	reloader backend.Reloader[Options]

	// repeatedLogin is set once a login was repeated because of mayBeDamage. There is no second time, since the server counts
	// each broken handshake toward blocking the host, and after the first login, reloader makes these errors retryable anyway.
	repeatedLogin atomic.Bool

	maintained   sync.Once
	tableIsSound atomic.Bool  // the table was checked
	oldTable     atomic.Bool  // the table lacks the column last_run, and it could not be added
	transactions atomic.Int64 // how many mode=pessimistic may keep open; 0 until the server was checked
	leasesWarned sync.Once
}

// New returns a Backend for opts. It does not connect.
func New(opts Options) *Backend {
	if opts.Warn == nil {
		opts.Warn = func(string) {}
	}
	if opts.alert == nil {
		opts.alert = opts.Warn
	}
	b := &Backend{opts: opts, clock: boottime.Now}
	b.pool = pool{holders: sqlcommon.ForHolders(opts.address()), others: sqlcommon.ForOthers(opts.address())}
	b.waiters = waiters{dedicated: make(chan struct{}, dedicatedWaiters), queues: map[string]*localQueue{}}
	b.marks = marks{wake: make(chan struct{}, 1), holders: map[string]marked{}, asked: map[string]bool{}}
	b.login.Store(&opts)
	b.reloader.Read, b.reloader.Address = opts.Reload, func(o Options) string { return o.address() }
	b.reloader.Warn = func(msg string) { b.opts.Warn(msg) }
	return b
}

// Limits returns what the service can do.
func (b *Backend) Limits() backend.Limits {
	l := backend.Limits{Kind: "mysql", Address: b.opts.address(), Modes: backend.AllModes, MinTTL: time.Second, MaxTTL: backend.MaxTTL}
	l.Connect = b.opts.connectTimeout
	if b.opts.Pessimistic {
		l.EndsWithConnection = true
		l.NoDetached = "mode=pessimistic keeps a lock only as long as the process is connected. Use mode=table here; the two modes can share locks"
	}
	return l
}

// Close closes the connections that were kept for later requests.
func (b *Backend) Close() error {
	b.calls.Close()
	b.pool.close()
	return nil
}

// lockID identifies one lock.
type lockID struct {
	ns, name  string
	queueLock string // name of the named lock that orders the waiters
}

// lockID returns the ID of the lock with this name. All databases of a server share their named
// locks. Their names have at most 64 characters, and MySQL ignores the case.
func (b *Backend) lockID(name string) lockID {
	h := sha256.Sum256([]byte(b.opts.Database + "\x00" + b.opts.Namespace + "\x00" + name))
	return lockID{ns: b.opts.Namespace, name: name, queueLock: "dlock." + hex.EncodeToString(h[:20])}
}

// sharedMark returns the name of the named lock that shows that the lock has shared holders or slots.
func (id lockID) sharedMark() string { return id.queueLock + ".shared" }

// aliveLock returns the name of the named lock that the holder's connection keeps. Tokens of other
// programs may be longer than such a name can be. They have no alive lock.
func aliveLock(token string) string {
	if len(token) > 40 {
		return "dlock/"
	}
	return "dlock/" + token
}
