package file

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/record"
)

// lockProcessFile creates and locks the process file of this request. The caller has the mutex, so
// nobody can see the file before it is locked.
func (a *acquisition) lockProcessFile() (err error) {
	if a.process == nil {
		d, name := a.processFile(a.req.Token)
		a.process, err = tryFlock(d, name, unix.LOCK_EX)
	}
	return err
}

func (a *acquisition) unlockProcessFile() {
	if a.process != nil {
		a.removeProcessFiles(processPrefix + a.req.Token)
		unlock(a.process)
		a.process = nil
	}
}

// showWaiter describes this waiter in its process file, for others to see.
func (a *acquisition) showWaiter() error {
	if a.process != nil {
		return nil // it does so already
	}
	if err := a.lockProcessFile(); err != nil {
		return err
	}
	d, name := a.processFile(a.req.Token)
	f, err := d.openFile(name, unix.O_WRONLY)
	if err != nil {
		return err
	}
	w := record.Waiter{Token: a.req.Token, Mode: a.req.Mode, Owner: a.req.Owner, Since: now()}
	_, err = f.Write(encode(&w, (*codec).waiter))
	if err = errors.Join(err, f.Close()); err != nil {
		return failed("queue", err)
	}
	return nil
}

// waiters returns the waiters in order, and removes the process files of processes that have died. The
// caller has the mutex.
func (l *lock) waiters(s *stored) []backend.Waiter {
	waiters, dead := l.readWaiters(s)
	l.removeProcessFiles(dead...)
	return waiters
}

// readWaiters returns the waiters in order, and the files of processes that have died.
func (l *lock) readWaiters(s *stored) (waiters []backend.Waiter, dead []string) {
	var found []record.Waiter
	for _, name := range l.processFiles() {
		prefix, token, _ := splitProcessFile(name)
		if !l.locked(prefix, token) {
			dead = append(dead, name)
			continue
		}
		holds := func(h record.Holder) bool { return h.Token == token }
		if w, ok := l.readWaiter(prefix, token); ok && !slices.ContainsFunc(s.Holders, holds) {
			found = append(found, w)
		}
	}
	slices.SortFunc(found, func(a, b record.Waiter) int { return cmp.Compare(a.Since, b.Since) })
	for _, w := range found {
		status := w.Status(s.now)
		status.Alive = true
		waiters = append(waiters, status)
	}
	return waiters, dead
}

// readWaiter reads a process file. The file of a holder that did not have to wait is empty.
func (l *lock) readWaiter(prefix, token string) (w record.Waiter, ok bool) {
	data, err := l.read(prefix + token)
	switch {
	case err != nil:
	case prefix == legacyProcessPrefix:
		err = json.Unmarshal(data, &w)
	default:
		err = decode(string(data), &w, (*codec).waiter)
	}
	return w, err == nil && w.Mode.Valid()
}
