package runner

import (
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// explain prints why the command is killed, which the parent can no longer do. It waits briefly, so that the line normally
// comes before the command's end. If standard error is blocked or the machine is busy, the write goes on during the kill.
func (w *guardProcess) explain() {
	const headStart = 20 * time.Millisecond
	text := []byte(strings.Replace(w.orders.message, MessageTime, time.Now().UTC().Format(time.RFC3339Nano), 1))
	var write func()
	switch {
	case w.orders.tree && lives(w.tree.root):
		write = prepareStderr(w.orders.pid, text)
	case !w.orders.tree && len(w.files) > 0:
		write = func() { _, _ = unix.Write(w.files[0], text) }
	default:
		return
	}
	w.explained = make(chan struct{})
	go func() {
		defer close(w.explained)
		write()
	}()
	awaitClose(w.explained, headStart)
}

// awaitMessage lets a late write finish before the guard exits. It first closes the files, since they may be locks.
func (w *guardProcess) awaitMessage() {
	if w.explained == nil {
		return
	}
	stderr, others := -1, w.files
	if !w.orders.tree {
		stderr, others = w.files[0], w.files[1:]
	}
	for _, fd := range others {
		unix.Close(fd)
	}
	// Nobody may ever read a full pipe, and the guard of an outer run waits for this one.
	if stderr < 0 || poll([]unix.PollFd{{Fd: int32(stderr), Events: unix.POLLOUT}}, 0) {
		awaitClose(w.explained, resumeLimit)
	}
}

func awaitClose(c <-chan struct{}, timeout time.Duration) {
	select {
	case <-c:
	case <-time.After(timeout):
	}
}
