package file

import (
	"path/filepath"
	"testing"

	"github.com/google/uuid"

	"github.com/dlock/dlock/testkit/backendtest"
)

const longQueue = 5 * mostExamined

// openedLock returns the lock "j" with its record.
func openedLock(t *testing.T, b *Backend) (*lock, *stored) {
	l, err := b.open("j")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.close)
	s, err := l.load()
	if err != nil {
		t.Fatal(err)
	}
	return l, s
}

func TestLongQueueLosesItsDeadWaiters(t *testing.T) {
	b := newBackend(t)
	defer mustRelease(t, mustAcquire(t, b, request("j", exclusive)))
	for range longQueue {
		suspend(t, b, exclusive)
	}
	l, _ := openedLock(t, b)
	for range longQueue {
		writeFile(t, filepath.Join(l.state.Name(), processPrefix+uuid.NewString()), "")
	}
	ahead := func() int { return backendtest.MustBeBusy(t, b, request("j", exclusive)).Ahead }
	if n := ahead(); n <= longQueue {
		t.Errorf("one request has examined all waiters, and counts %d", n)
	}
	if n := len(backendtest.InspectOne(t, b, "j").Waiters); n != longQueue {
		t.Errorf("Inspect lists %d waiters", n)
	}
	backendtest.Eventually(t, "only living waiters count", func() bool { return ahead() == longQueue })
	if n := len(l.processFiles()); n != longQueue+1 {
		t.Errorf("%d process files are left", n)
	}
}

func TestLongQueueOfReadersPassesNoWriter(t *testing.T) {
	t.Parallel()
	b := newBackend(t)
	defer mustRelease(t, mustAcquire(t, b, request("j", backendtest.Shared)))
	writer := backendtest.Wait(t, b, request("j", exclusive))
	for range longQueue {
		suspend(t, b, backendtest.Shared)
	}
	l, s := openedLock(t, b)
	queue := filepath.Join(l.state.Name(), queueName)
	for _, content := range []string{"", "../other", processPrefix + uuid.NewString(), processPrefix + s.Holders[0].Token} {
		writeFile(t, queue, content)
		mustBeBusy(t, b, request("j", backendtest.Shared))
	}
	backendtest.Eventually(t, "a request finds the writer", func() bool { return l.wantsOtherMode(s, mostExamined) })
	if !l.wantsOtherMode(s, 0) {
		t.Error("the next request must search for the writer again")
	}
	writer.Cancel(nil)
	_ = writer.Err(t)
	if l.wantsOtherMode(s, longQueue) {
		t.Error("a writer that has left still counts")
	}
	mustRelease(t, mustAcquire(t, b, noWait(request("j", backendtest.Shared))))
}
