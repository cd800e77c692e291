package consul

import (
	"strings"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
)

const (
	lockKey      = ".lock"  // the name that api.Lock and api.Semaphore use
	queueSuffix  = ".dlock" // of the directory with the queues, which is beside that of the locks
	runDir       = "run/"   // in the queue of a lock: its last runs
	withdrawnDir = "withdrawn/"
	yieldKey     = "yield"
	waitingKey   = "waiting"
	periodKey    = "period"
)

// keys are the keys of one lock. Both directories end with a slash. The queue has its own, since a
// semaphore of Consul's library reads all keys in the directory of the lock.
type keys struct {
	name     string
	lockDir  string
	queueDir string
}

func (k keys) lock() string { return k.lockDir + lockKey }

// slot returns the key with which the holder of a slot shows that its session lives.
func (k keys) slot(session string) string { return k.lockDir + session }

// entryID returns the ID of a new entry. The first release ignores entries that do not begin with their token. Because of
// the session, a waiter whose session has ended never needs a key that is still under lock-delay.
func entryID(token, session string) string { return token + "." + session }

// period returns the key of the lock's period.
func (k keys) period() string { return k.queueDir + periodKey }

// entry returns the key of a waiter or holder in the queue.
func (k keys) entry(id string) string { return k.queueDir + id }

// run returns the key that remembers the command of that holder.
func (k keys) run(id string) string { return k.queueDir + runDir + id }

// waiting returns the key that exists while the queue may have waiters. It lets a newcomer take a
// free lock without reading the queue; see markFree.
func (k keys) waiting() string { return k.queueDir + waitingKey }

// withdrawn returns the key that makes the takes of a request fail once it has given up. It ends with the request's session.
func (k keys) withdrawn(id string) string { return k.queueDir + withdrawnDir + id }

// yield returns the key that asks new starts to pause; see race.go.
func (k keys) yield() string { return k.queueDir + yieldKey }

// keys returns the keys of a lock, or ErrInvalid for a bad name.
func (b *Backend) keys(name string) (keys, error) {
	if err := backend.CheckName(name); err != nil {
		return keys{}, err
	}
	dir := b.opts.directory()
	return keys{name: name, lockDir: queued.Join(dir, encode(name)) + "/", queueDir: dir + queueSuffix + "/" + encode(name) + "/"}, nil
}

// directory returns the directory of the locks, without a slash at the end.
func (o *Options) directory() string {
	if o.Namespace == "" {
		return o.Prefix
	}
	ns := encode(o.Namespace)
	if rest, ok := strings.CutSuffix(ns, queueSuffix); ok { // it could contain the queues of another namespace
		ns = rest + "%2E" + queueSuffix[1:]
	}
	return queued.Join(o.Prefix, ns)
}

// encode escapes slashes, and the names "." and "..", which HTTP clients remove from paths.
func encode(name string) string {
	dots := name == "." || name == ".."
	return backend.Escape(name, func(i int, c byte) bool { return c != '/' && !(dots && i == 0) })
}

// decode reverses encode. It returns false if s cannot come from encode.
func decode(s string) (string, bool) {
	name, ok := backend.Unescape(s)
	return name, ok && backend.CheckName(name) == nil && encode(name) == s
}
