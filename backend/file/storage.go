package file

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
)

// maxRecord limits the size of each file. A longer one was not written by dlock.
const maxRecord = 8 << 20

// fileFormat describes files that begin with a header such as "dlock-record-1 ".
type fileFormat struct {
	kind    string
	version int
}

func (f fileFormat) prefix() string { return "dlock-" + f.kind + "-" }

// format returns the content of a file.
func format[T any](f fileFormat, v *T, fields func(*codec, *T)) []byte {
	return append([]byte(f.prefix()+strconv.Itoa(f.version)+" "), encode(v, fields)...)
}

// parse reads the content of a file. The error is errDamaged or backend.ErrNewerFormat.
func parse[T any](f fileFormat, data []byte, v *T, fields func(*codec, *T)) error {
	rest, ours := strings.CutPrefix(string(data), f.prefix())
	afterNumber := strings.TrimLeft(rest, "0123456789")
	version, err := strconv.Atoi(rest[:len(rest)-len(afterNumber)])
	switch {
	case !ours || err != nil || version < 1:
		return errDamaged
	case version > f.version:
		return backend.NewerFormat("the "+f.kind, version, f.version)
	case len(data) > maxRecord:
		return errDamaged
	}
	return decode(strings.TrimPrefix(afterNumber, " "), v, fields)
}

// read returns a file of the lock whose size does not change. It reads no more than one byte above maxRecord.
func (l *lock) read(name string) ([]byte, error) {
	f, err := l.state.openFile(name, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, failed("record", err)
	}
	data := make([]byte, min(info.Size(), maxRecord+1))
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, failed("record", err)
	}
	return data, nil
}

// neverWritten reports whether the result of read shows a file that is missing, or has only zeros or nothing. A power
// failure leaves such a file if it comes before the first content has reached the disk.
func neverWritten(data []byte, err error) bool {
	return errors.Is(err, fs.ErrNotExist) || (err == nil && len(bytes.Trim(data, "\x00")) == 0)
}

// replace writes the spare file, and then the two files exchange their names. So a process that is killed leaves
// the old content or the new one.
//
// A new file each time would be slower: ext4 then writes it to the disk at once, which takes 0.2 ms instead of 0.02 ms.
func (l *lock) replace(name, spare string, data []byte) error {
	if err := l.write(spare, data); err != nil {
		return err
	}
	if err := exchange(l.state.fd(), spare, name); err != nil {
		return failed("record", &fs.PathError{Op: "rename", Path: l.state.Name() + "/" + spare, Err: err})
	}
	return nil
}

// write overwrites a file of the lock, or creates it.
func (l *lock) write(name string, data []byte) error {
	f, err := l.state.openFile(name, unix.O_WRONLY|unix.O_CREAT)
	if err != nil {
		return err
	}
	l.state.makeSticky(int(f.Fd())) // an earlier release may have created the file
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Truncate(int64(len(data)))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return failed("record", err)
	}
	return nil
}

// flush writes a file of a lock and its directory to the disk. If it fails, the system does so within a minute.
func flush(open func(name string) *os.File, name string) {
	for _, name := range []string{name, "."} {
		if f := open(name); f != nil {
			_ = f.Sync()
			f.Close()
		}
	}
}
