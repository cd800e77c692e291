//go:build !linux

package runner

import (
	"errors"
	"os"
)

// Copier only exists on Linux. Elsewhere, >/dev/stderr duplicates the descriptor, and erases nothing.
type Copier struct{}

// StartCopier always fails.
func StartCopier(*os.File) (*Copier, error) { return nil, errors.ErrUnsupported }

// Input returns nil.
func (*Copier) Input() *os.File { return nil }

// Finish does nothing.
func (*Copier) Finish() error { return nil }

func copierMain() {}
