package cronline

import (
	"io"
	"os"
)

// spool is a deleted file for the line's output, as Debian's cron uses one. With a pipe, a server that the job leaves running would
// die of its first log line once this process has ended.
type spool struct {
	file   *os.File
	copied int64
	to     io.Writer
}

func newSpool(to io.Writer) (*spool, error) {
	temp, err := os.CreateTemp("", "dlock-rerun-")
	if err != nil {
		return nil, err
	}
	defer temp.Close()
	defer os.Remove(temp.Name())
	file, err := os.OpenFile(temp.Name(), os.O_RDWR|os.O_APPEND, 0)
	return &spool{file: file, to: to}, err
}

// copy passes on what is new. It ignores errors, since the job goes on whether or not anyone sees its output.
func (s *spool) copy() {
	info, err := s.file.Stat()
	if err != nil {
		return
	}
	if info.Size() < s.copied { // the job has written to >/dev/stderr, which empties the file
		s.copied = 0
	}
	_, _ = io.Copy(s.to, io.NewSectionReader(s.file, s.copied, info.Size()-s.copied))
	s.copied = info.Size()
}

func (s *spool) close() {
	s.copy()
	s.file.Close()
}
