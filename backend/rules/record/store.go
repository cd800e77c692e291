package record

import (
	"context"
	"time"
)

// Document is the stored record of one lock, as the service returned it.
type Document struct {
	Text    []byte // a Record as JSON, or nil if nothing is stored
	Version string // changes with every write, also if the text stays the same
	Now     Time   // clock of the service when it answered

	// Margin is how much Now may differ between two clients, if the service does not tell the exact time. Others may
	// take a lock only this long after the end of its lease.
	Margin time.Duration

	Overflow bool // more waiters are stored outside the document, see Overflow

	// Err is set if this one document cannot be read, for example because it is too large. The engine leaves it alone.
	Err error

	// NoTable means that the place for all documents is missing, and that a Swap would create it. A restore may be
	// under way, so a waiter stores nothing until the lease that it last saw is over.
	NoTable bool

	// Alive says for the tokens of waiters whether the service sees their connections. Nothing is known about other
	// tokens. Only Inspect uses it.
	Alive map[string]bool
}

// Change is what a Swap stores.
type Change struct {
	Text   []byte   // the new document, or nil to delete it
	Wake   []string // tokens of waiters that the service notifies in the same atomic step, if it can
	Remove []string // keys of entries that leave the overflow in the same atomic step
}

// Store is a service that can replace one small document per lock atomically. Engine makes a lock
// service of it. Several goroutines may use it at once.
//
// The period of a lock is a second document, see PeriodName.
//
// Errors are a *backend.ServiceError. If the outcome of a Swap is unknown, the engine finds out by
// loading the document again.
type Store interface {
	// Load returns the document of a lock. A server that cannot write may be behind, and its document could make
	// the engine report a loss. So Load then returns an error that is backend.Retryable.
	Load(ctx context.Context, name string) (Document, error)

	// Swap makes the change if the stored document still has the version of old, and reports whether it
	// did. If another document is stored, Swap returns that, or an empty Document if it does not know it.
	Swap(ctx context.Context, name string, old Document, c Change) (Document, bool, error)

	// List returns the documents of all locks and of their periods by name.
	List(ctx context.Context) (map[string]Document, error)

	// Wait blocks until the waiter with this token is notified, for at most d. It may return
	// earlier. It must return if it may have missed a notification, for example because
	// it started to listen just now.
	//
	// If the notification contained the new document, Wait returns it, with the time at which the service
	// stored it. That saves the waiter a request. Otherwise it returns an empty Document.
	Wait(ctx context.Context, token string, d time.Duration) (Document, error)

	// Pause returns how often the first waiter looks at the lock. It is long if notifications
	// reach the waiter. Waiters further back look less often.
	Pause() time.Duration
}

// BatchLoader is an optional ability of a Store, which Inspect uses.
type BatchLoader interface {
	// LoadMany returns the documents with these names. It may leave out those that do not exist.
	LoadMany(ctx context.Context, names []string) (map[string]Document, error)
}

// Overflow is an optional ability of a Store. Waiters that do not fit into the document get separate
// entries. So a hand-over writes the same with 10 or 1,000 waiters, and a crowd can join the queue
// without conflicts.
type Overflow interface {
	Store

	// Room returns how many waiters the document has room for.
	Room() int

	// Add stores a new entry, and returns the number of entries before it. Entries that were not updated for a
	// minute belong to crashed waiters, and do not count.
	Add(ctx context.Context, name string, e Entry) (ahead int, err error)

	// Update replaces the text of an entry if it still exists. It returns the same number as Add.
	Update(ctx context.Context, name string, e Entry) (ahead int, found bool, err error)

	// Remove removes an entry, and reports whether it still existed.
	Remove(ctx context.Context, name, key string) (found bool, err error)

	// Entries returns the first n entries after a key, in the order of their keys.
	Entries(ctx context.Context, name, after string, n int) ([]Entry, error)
}

// Entry is a waiter outside the document.
type Entry struct {
	Key  string // begins with the time at which the waiter joined the queue
	Text []byte // a Waiter as JSON
}
