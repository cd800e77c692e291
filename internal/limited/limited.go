// Package limited reads files and answers up to a size limit, so that a wrong one cannot use up the memory.
package limited

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/dlock/dlock/internal/workdir"
)

// Size limits, in bytes.
const (
	SmallFile  = 1 << 20  // a file with one URL, token, password or key
	ConfigFile = 16 << 20 // another program's configuration, or a bundle of certificates
	Record     = 16 << 20 // all that a service stores about one lock
)

// ErrTooLarge means that the input exceeds its limit.
var ErrTooLarge = errors.New("too large")

// TooLarge returns an ErrTooLarge that names the limit.
func TooLarge(limit int64) error {
	return fmt.Errorf("%w: the limit is %g MiB", ErrTooLarge, float64(limit)/(1<<20))
}

// ReadAll reads r to its end. It returns an ErrTooLarge as soon as there are more than limit bytes.
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(data)) > limit {
		return nil, TooLarge(limit)
	}
	return data, err
}

// ReadFile is os.ReadFile with a limit. A relative path keeps its meaning after workdir.Leave.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(workdir.Resolve(path))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readOpen(f, limit)
}

func readOpen(f *os.File, limit int64) ([]byte, error) {
	data, err := ReadAll(f, limit)
	if errors.Is(err, ErrTooLarge) {
		err = fmt.Errorf("%s is %w", f.Name(), err)
	}
	return data, err
}
