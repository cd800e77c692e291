package runner

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// This file reads the first line of a command's file.

// FirstLine returns the beginning of a file up to its first line break, or nil if the file cannot be read.
func FirstLine(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	head := make([]byte, 256)
	n, _ := io.ReadFull(f, head)
	line, _, _ := bytes.Cut(head[:n], []byte("\n"))
	return line
}

// CheckInterpreter returns an error if a file is a script whose interpreter does not exist.
func CheckInterpreter(path string) error {
	line, isScript := bytes.CutPrefix(FirstLine(path), []byte("#!"))
	words := bytes.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' })
	if !isScript || len(words) == 0 {
		return nil
	}
	if _, err := os.Stat(string(words[0])); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("its interpreter %q is missing", words[0])
	}
	return nil
}
