package joblog

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

const (
	lookEvery = time.Second    // how often dlock checks whether the log has been emptied
	copyTime  = time.Minute    // how long before a run a rotation may have copied the log that it then empties
	longRun   = 24 * time.Hour // within a longer one, a log is probably emptied on purpose
)

// rotation collects the signs that a log was emptied on purpose, as by logrotate's copytruncate. The kernel doesn't say who
// has emptied a file, but a rotation reads the log first, and usually leaves a copy beside it.
type rotation struct {
	log     *os.File
	opening string // the first bytes of the log
	started time.Time
	since   time.Time   // an older copy can't have the lines that dlock remembers. It is on the file system's clock
	wasRead func() bool // between the start and its first call
	cancel  context.CancelFunc
}

// watchRotation looks for these signs until stopWatching is called, or the log is closed.
func watchRotation(f *File) *rotation {
	opening := readOpening(f.reader)
	start := stat(f.reader)
	if start.Atim.Nano() > start.Ctim.Nano() { // we couldn't hide our reads, and Linux would show no further one
		_ = unix.Utimes(descriptorPath(f.output), nil)
		start = stat(f.reader)
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &rotation{log: f.reader, opening: opening, started: time.Now(), cancel: cancel}
	r.since = slices.MaxFunc([]time.Time{f.lastWrite, changeTime(start).Add(-copyTime)}, time.Time.Compare)
	// Linux updates the access time at the first read after a write, unless the file system is mounted with noatime.
	r.wasRead = sync.OnceValue(func() bool { return stat(r.log).Atim != start.Atim })
	go r.watch(ctx, f.begin)
	return r
}

// watch settles wasRead as soon as the log is shorter than size. Later readers don't matter, such as a backup job that
// reaches its own log.
func (r *rotation) watch(ctx context.Context, size int64) {
	for tick := time.Tick(lookEvery); sizeOf(r.log) >= size; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
	r.wasRead()
}

// stopWatching must be called before dlock itself reads the log. It accepts nil.
func (r *rotation) stopWatching() {
	if r != nil {
		r.cancel()
		r.wasRead()
	}
}

// isPossible reports whether the log may have been rotated even without a copy in its directory.
func (r *rotation) isPossible() bool { return r.wasRead() || time.Since(r.started) > longRun }

// leftCopy reports whether there is a new file such as job.log.1 beside the log.
func (r *rotation) leftCopy() bool {
	path, err := os.Readlink(descriptorPath(r.log))
	if err != nil {
		return false
	}
	dir, name := filepath.Split(path)
	entries, _ := os.ReadDir(dir)
	return slices.ContainsFunc(entries, func(entry os.DirEntry) bool {
		var st unix.Stat_t
		return namesCopy(entry.Name(), name) && unix.Stat(dir+entry.Name(), &st) == nil && !changeTime(st).Before(r.since) &&
			!r.hasOtherText(dir+entry.Name())
	})
}

// hasOtherText reports whether a file is neither compressed nor begins like the log, as with db2.log beside db.log.
func (r *rotation) hasOtherText(path string) bool {
	other, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer other.Close()
	hideReads(other)
	opening := readOpening(other)
	return opening == "" || (utf8.ValidString(opening) && !strings.HasPrefix(r.opening, opening))
}

func readOpening(f *os.File) string { return read(f, 0, min(sizeOf(f), 128)) }

// namesCopy reports whether name is one that a rotation gives to a copy of the log, such as job.log.old or job-20270105.log.
func namesCopy(name, log string) bool {
	extension := filepath.Ext(log)
	rest, related := strings.CutPrefix(name, strings.TrimSuffix(log, extension))
	isNumbered := strings.IndexAny(strings.TrimLeft(rest, ".-_"), "0123456789") == 0 && strings.Contains(rest, extension)
	return related && name != log && (isNumbered || strings.HasPrefix(rest, extension))
}

// stat returns zeros after an error.
func stat(f *os.File) (st unix.Stat_t) {
	if conn, err := f.SyscallConn(); err == nil { // unlike Fd, it is safe while the file is being closed
		_ = conn.Control(func(fd uintptr) { _ = unix.Fstat(int(fd), &st) })
	}
	return st
}

// changeTime returns the time of the last change, which unlike the modification time is new even after cp -p.
func changeTime(st unix.Stat_t) time.Time { return time.Unix(st.Ctim.Unix()) }
