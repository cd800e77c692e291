package file

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/fsnotify/fsnotify"
	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend/rules/record"
)

// watch reports that the record of a lock was replaced. addFile and follow add further events.
type watch struct {
	changed  chan struct{} // has room for one message, which may stand for several changes
	unusual  atomic.Bool   // one of them wasn't the exchange of a record, which each start and end causes
	watcher  *fsnotify.Watcher
	followed map[string]context.CancelFunc // by the token of a holder
}

// newWatch starts to watch. If the system allows no further watch, the result reports nothing. That is
// harmless, since its users also look at the record from time to time.
func newWatch(state *dir) *watch {
	w := &watch{changed: make(chan struct{}, 1), followed: map[string]context.CancelFunc{}}
	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return w
	}
	if err := watcher.Add(state.Name()); err != nil {
		watcher.Close()
		return w
	}
	w.watcher = watcher
	go w.relay(filepath.Clean(state.Name()))
	return w
}

// holderWatches has an element for each holder of this process with a watch. Linux allows a user 128 by default, and takes
// 10 ms to close each when a process dies. Further holders notice a revocation at their next renewal.
var holderWatches = make(chan struct{}, 16)

// watchForHolder returns a watch and the function that closes it. It reports nothing if too many holders have one.
func watchForHolder(state *dir) (w *watch, done func()) {
	select {
	case holderWatches <- struct{}{}:
		w = newWatch(state)
		return w, func() {
			w.close()
			<-holderWatches
		}
	default:
		return &watch{changed: make(chan struct{}, 1)}, func() {}
	}
}

// addFile also reports that a file was removed or replaced. It returns false if the watch cannot be relied on for that.
func (w *watch) addFile(d *dir, name string) bool {
	return w.watcher != nil && !d.network && w.watcher.Add(filepath.Join(d.Name(), name)) == nil
}

// mostFollowed limits the holders whose death a watch reports, since each needs a thread.
const mostFollowed = 16

// follow also reports the death of these holders, which leaves the record as it is. The lock file does not show it either:
// holders of slots share that file, and the kernel may unlock it before the process file.
func (w *watch) follow(l *lock, holders []record.Holder) {
	for token, stop := range w.followed {
		if !slices.ContainsFunc(holders, func(h record.Holder) bool { return h.Token == token }) {
			stop()
			delete(w.followed, token)
		}
	}
	for _, h := range holders {
		hasProcess := h.Expires == 0 && isToken(h.Token)
		if hasProcess && w.followed[h.Token] == nil && len(w.followed) < mostFollowed {
			w.followed[h.Token] = w.markWhenUnlocked(l.state, processPrefix+h.Token)
		}
	}
}

// markWhenUnlocked reports a change when a process file is unlocked. It waits for a shared lock, which lock.alive ignores.
func (w *watch) markWhenUnlocked(d *dir, name string) context.CancelFunc {
	ctx, stop := context.WithCancel(context.Background())
	if f, err := d.openFile(name, unix.O_RDONLY); err == nil {
		go func() {
			defer unlock(f)
			if flockContext(ctx, f, unix.LOCK_SH) == nil {
				w.mark()
			}
		}()
	}
	return stop
}

// mark reports an unusual change.
func (w *watch) mark() {
	w.unusual.Store(true)
	w.wake()
}

// wake reports a change.
func (w *watch) wake() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// relay reports changes until the watch is closed. In the directory state, only the records count.
func (w *watch) relay(state string) {
	for {
		select {
		case event, ok := <-w.watcher.Events:
			if !ok {
				return
			}
			name, inState := filepath.Base(event.Name), filepath.Dir(event.Name) == state
			if inState && name != recordName && name != legacyRecordName {
				continue
			}
			if inState && !event.Has(fsnotify.Write) { // dlock never writes its record in place
				w.wake()
				continue
			}
		case _, ok := <-w.watcher.Errors: // after an overflow, for example, an event may be missing
			if !ok {
				return
			}
		}
		w.mark()
	}
}

// close ends the watch in the background, since the kernel may take 16 ms for it. It accepts nil.
func (w *watch) close() {
	if w == nil {
		return
	}
	for _, stop := range w.followed {
		stop()
	}
	if w.watcher != nil {
		go w.watcher.Close()
	}
}
