package alarm

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/dlock/dlock/engine/schedule"
)

// Store is an engine.AlarmStore.
type Store interface {
	Lock(context.Context) (unlock func(), err error)
	Load(context.Context) (schedule.Alarms, error)
	Swap(ctx context.Context, old, text json.RawMessage) (bool, error)
	Peek(context.Context) (schedule.Alarms, error)
	Rewrite(context.Context, schedule.Alarms) error
}

// ledger is a memory during the turn of this check.
type ledger struct {
	memory memory // as it was last read
	now    seconds

	// Of the shared memory:
	mark    schedule.Mark
	witness *witness

	place     Store
	text      json.RawMessage // what this check has last read or written
	conflicts int
	unlock    func()
}

// open waits for the turn, and reads the memory. Without a store, it returns nil.
func open(ctx context.Context, store Store) (*ledger, error) {
	if store == nil {
		return nil, nil
	}
	unlock, err := store.Lock(ctx)
	if err != nil {
		return nil, err
	}
	l := &ledger{place: store, unlock: unlock}
	if err := l.load(ctx); err != nil {
		unlock()
		return nil, err
	}
	return l, nil
}

func (l *ledger) load(ctx context.Context) error {
	stored, err := l.place.Load(ctx)
	if err != nil {
		return err
	}
	l.now = seconds(stored.Now.Unix())
	l.memory = decode(stored.Text, l.now)
	l.text = stored.Text
	l.mark = stored.Mark
	return nil
}

func hasAlarms(ctx context.Context, store Store) bool {
	stored, err := store.Load(ctx)
	m := decode(stored.Text, 0)
	return err == nil && (len(m.Open) > 0 || m.Ahead)
}

// hadOutage reports whether the previous check on this host couldn't use the lock service. It accepts nil.
func (l *ledger) hadOutage() bool {
	return l != nil && slices.ContainsFunc(l.memory.Open, func(e entry) bool { return e.isOutage() && e.Clear == 0 })
}

// store reports false if another check has written meanwhile.
func (l *ledger) store(ctx context.Context, m memory) (bool, error) {
	text := m.encode()
	swapped, err := l.place.Swap(ctx, l.text, text)
	if swapped {
		l.text = text
	}
	return swapped, err
}

func (l *ledger) close() {
	if l != nil {
		l.unlock()
	}
}
