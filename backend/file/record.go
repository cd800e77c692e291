package file

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/internal/boottime"
)

var recordFormat = fileFormat{kind: "record", version: 1}

// stored is the content of a record file.
type stored struct {
	Name      string
	Namespace string
	Boot      string      // the times below count from this boot
	BootedAt  record.Time // when it began, on the wall clock
	record.Record
	LastAt  record.Time // start of the last run on the wall clock, if that run began before this boot
	Written record.Time // when the record was written, or 0 if an older dlock wrote it

	unknown []attribute  // of later releases
	rest    string       // likewise
	legacy  legacyRecord // as it was read. Holders includes its holders

	now     record.Time // when the record was read
	problem error       // why the file could not be used, or nil
	dead    []string    // process files of holders whose process has died
}

// now returns the time since the machine booted.
func now() record.Time { return record.Time(boottime.Now() / boottime.Instant(1000)) }

// change calls edit with the record while no other process uses it, and stores the result unless
// edit returns an error.
func (l *lock) change(ctx context.Context, edit func(*stored) error) error {
	var durable bool
	err := l.withMutex(ctx, unix.LOCK_EX, func(s *stored) error {
		l.removeProcessFiles(s.dead...)
		before := s.lastingLeases()
		if err := edit(s); err != nil {
			return err
		}
		durable = s.mustBeDurable(before)
		if err := l.store(s); err != nil {
			return err
		}
		if durable {
			_ = l.write(spareName, s.format()) // after a power failure, dlock may read either file
		}
		return nil
	})
	if err == nil && durable { // without the mutex, since others must not wait for the disk
		l.flushRecords(ctx)
	}
	return err
}

// view calls look with the record while no other process changes it.
func (l *lock) view(ctx context.Context, look func(*stored) error) error {
	return l.withMutex(ctx, unix.LOCK_SH, look)
}

func (l *lock) withMutex(ctx context.Context, how int, do func(*stored) error) error {
	mutex, err := l.lockMutex(ctx, how)
	if err != nil {
		return err
	}
	defer unlock(mutex)
	s, err := l.load()
	if err != nil {
		return err
	}
	return do(s)
}

// lockMutex locks the mutex. A process has it only for as long as it takes to write a small file,
// unless somebody stopped that process. Then the service does not work, which is not a busy lock.
func (l *lock) lockMutex(ctx context.Context, how int) (*os.File, error) {
	mutex, err := tryFlock(l.state, mutexName, how)
	if errors.Is(err, errWouldBlock) {
		mutex, err = waitFlock(ctx, l.state, mutexName, how)
		if err != nil && ctx.Err() != nil {
			msg := fmt.Sprintf("%s/%s: another process keeps it locked; look for a stopped dlock (%v)", l.state.Name(), mutexName, err)
			return nil, &backend.ServiceError{Msg: msg, Kind: backend.ErrUnavailable, Err: err, Unchanged: true}
		}
	}
	if err != nil {
		return nil, failed(l.state.Name()+"/"+mutexName, err)
	}
	return mutex, nil
}

// load reads the record, and removes holders whose process has died or whose lease has ended. A damaged
// record has no holders. That is safe: the kernel keeps the lock of a dlock run, and only a crash of the
// machine can damage the record of a detached lock, after which resume finds that lock in the spare record.
func (l *lock) load() (*stored, error) { return l.loadWith(l.alive) }

// loadWith is load with another test of a holder's process.
func (l *lock) loadWith(alive func(token string) bool) (*stored, error) {
	s, err := l.readRecord(recordName)
	if errors.Is(err, errDamaged) {
		s, err = &stored{problem: err}, nil
	}
	if err != nil {
		return nil, err
	}
	s.now = now()
	if err := l.resume(s, boottime.BootID()); err != nil {
		return nil, err
	}
	s.RemoveCrashed(func(h record.Holder) bool {
		crashed := h.Expires == 0 && !alive(h.Token)
		if crashed {
			s.dead = append(s.dead, processPrefix+h.Token)
		}
		return crashed
	})
	if err := l.addLegacy(s); err != nil {
		return nil, err
	}
	s.Expire(s.now)
	return s, nil
}

// readRecord reads a record file. One that was never written is an empty record. The error is errDamaged for a file
// that dlock has not written completely.
func (l *lock) readRecord(name string) (*stored, error) {
	data, err := l.read(name)
	if neverWritten(data, err) {
		return &stored{}, nil
	}
	if err != nil {
		return nil, err
	}
	return parseRecord(data)
}

// parseRecord reads the content of a record file.
func parseRecord(data []byte) (*stored, error) {
	s := &stored{}
	if err := parse(recordFormat, data, s, (*codec).stored); err != nil {
		return nil, err
	}
	tokens := map[string]bool{}
	for _, h := range s.Holders {
		tokens[h.Token] = true
	}
	if slices.ContainsFunc(s.Holders, impossible) || len(tokens) < len(s.Holders) {
		return nil, errDamaged
	}
	return s, nil
}

// impossible reports whether dlock cannot have written this holder.
func impossible(h record.Holder) bool {
	return !h.Mode.Valid() || h.Token == "" || strings.HasPrefix(h.Token, runPrefix)
}

// format returns the content of a record file.
func (s *stored) format() []byte { return format(recordFormat, s, (*codec).stored) }

// store makes s the record. The first record of a lock follows an empty one, which becomes the spare file. Otherwise
// the next change, such as the release, would need space on the disk.
func (l *lock) store(s *stored) (err error) {
	if s.Holders, err = l.storeLegacy(s); err != nil {
		return err
	}
	if s.BootedAt == 0 {
		if err := l.replace(recordName, spareName, (&stored{}).format()); err != nil {
			return err
		}
	}
	s.Name, s.Namespace, s.Boot, s.BootedAt, s.Written = l.name, l.namespace, boottime.BootID(), wallClock()-now(), s.now
	data := s.format()
	if len(data) > maxRecord {
		return unavailable("the record is full: %d holders are too many", len(s.Holders))
	}
	return l.replace(recordName, spareName, data)
}
