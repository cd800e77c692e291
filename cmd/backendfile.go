package cmd

import (
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/dlock/dlock/cmd/internal/job/interrupt"
	"github.com/dlock/dlock/internal/limited"
)

// readURL returns the URL in a backend file. It reads a regular file each time, since the password may have changed, and
// a pipe only once.
func (s *settings) readURL(path string) (url string, err error) {
	content := s.piped
	switch info, statErr := os.Stat(path); {
	case content != nil:
	case statErr != nil || info.Mode().IsRegular():
		content, err = limited.ReadText(path, limited.SmallFile)
	default:
		if content, err = readPipe(path); err == nil {
			s.piped = append([]byte{}, content...)
		}
	}
	if errors.Is(err, limited.ErrTooLarge) {
		return "", usageError("%v; expected a file with one URL", err)
	} else if err != nil {
		return "", err
	}
	if url, err = urlInFile(string(content)); err != nil {
		return "", usageError("%s: %v", path, err)
	}
	return url, nil
}

// isUnreadable reports whether an error of readURL comes from the file system.
func isUnreadable(err error) bool {
	_, ok := errors.AsType[*fs.PathError](err)
	return ok
}

// readPipe reads a file whose writer may never come. A signal ends the wait.
func readPipe(path string) ([]byte, error) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, append(slices.DeleteFunc([]os.Signal{syscall.SIGINT, syscall.SIGHUP}, signal.Ignored), syscall.SIGTERM)...)
	defer signal.Stop(signals)
	var content []byte
	done := make(chan error, 1)
	go func() {
		var err error
		content, err = limited.ReadText(path, limited.SmallFile)
		done <- err
	}()
	select {
	case err := <-done:
		return content, err
	case sig := <-signals:
		return nil, &interrupt.SignalError{Signal: sig.(syscall.Signal)}
	}
}

// urlInFile returns the only URL in the text of a backend file, or "" if there is none. The line may be copied from an
// environment file. Nothing in it is expanded, since passwords contain "$" and "\". Errors show none of the text.
func urlInFile(content string) (string, error) { return valueInFile(content, "DLOCK_BACKEND") }

// valueInFile is urlInFile for the value of any variable.
func valueInFile(content, variable string) (string, error) {
	lines := slices.DeleteFunc(strings.FieldsFunc(content, func(r rune) bool { return r == '\n' || r == '\r' }), isComment)
	switch {
	case strings.Contains(content, "\x00"):
		return "", errors.New("this is a binary file, or UTF-16 without a byte order mark; save the URL as UTF-8")
	case len(lines) == 0:
		return "", nil
	case len(lines) > 1:
		return "", errors.New("expected one line with a URL, but there are more; remove the others, or begin them with #")
	}
	url := strings.TrimSpace(lines[0])
	if name, value, _ := strings.Cut(url, "="); strings.TrimSpace(strings.TrimPrefix(name, "export")) == variable {
		url = strings.TrimSpace(value)
	}
	if strings.IndexAny(url, `"'`) == 0 {
		quoted, rest, closed := strings.Cut(url[1:], url[:1])
		if !closed || !isComment(rest) {
			return "", errors.New("the quotes around the URL do not match; remove them")
		}
		return quoted, nil
	}
	url, _, _ = strings.Cut(url, " #")
	url, _, _ = strings.Cut(url, "\t#")
	return strings.TrimSpace(url), nil
}

// isComment reports whether text is blank or a comment.
func isComment(text string) bool {
	text = strings.TrimSpace(text)
	return text == "" || text[0] == '#'
}
