package lint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/dlock/dlock/internal/held"
	"github.com/dlock/dlock/internal/limited"
)

// Read reads a crontab of at most 1 MiB.
func Read(name string, r io.Reader) (Table, error) {
	data, err := limited.ReadAll(r, limited.SmallFile)
	switch {
	case errors.Is(err, limited.ErrTooLarge):
		return Table{}, fmt.Errorf("%s is %w", name, err)
	case err != nil:
		return Table{}, err
	case bytes.IndexByte(data, 0) >= 0:
		return Table{}, fmt.Errorf("%s is a binary or UTF-16 file; cron needs plain text, such as UTF-8", name)
	}
	return Table{Name: name, Text: string(data)}, nil
}

// ReadFile is Read for a file. If that is one of the host's crontabs, its format is known.
func (h Host) ReadFile(path string) (Table, error) {
	t, err := readFile(path)
	full, _ := filepath.Abs(path)
	if err == nil && (full == filepath.Join(h.Etc, "crontab") || filepath.Dir(full) == filepath.Join(h.Etc, "cron.d")) {
		t.Format = SystemFormat
		t.allUsers = true
		t.unread = h.whyUnread(full)
		t.unsafe = h.whyUnsafe(full)
	}
	return t, err
}

func readFile(path string) (Table, error) {
	f, err := os.Open(path)
	if err != nil {
		return Table{}, err
	}
	defer f.Close()
	return Read(path, f)
}

// Host says where a host keeps its cron jobs.
type Host struct {
	Etc     string        // the directory with crontab and cron.d
	Timeout time.Duration // for one table. crontab(1) may wait for a directory server, and a file for its mount
}

// ThisHost has the usual places.
var ThisHost = Host{Etc: "/etc", Timeout: 10 * time.Second}

// Tables returns the tables that may have lines of the user, and an error for each one that could not be read.
func (h Host) Tables(user string) (tables []Table, failures []error) {
	add := func(name string, format Format, read func(context.Context) (Table, error)) {
		t, err := h.inTime(name, read)
		t.Format = format
		t.Owner = user
		t.allUsers = false
		if err == nil {
			tables = append(tables, t)
		} else if !isAbsent(err) && (format == UserFormat || activeFile().MatchString(filepath.Base(name))) {
			failures = append(failures, err)
		}
	}
	add("crontab -l", UserFormat, func(ctx context.Context) (Table, error) { return listCrontab(ctx, user) })
	paths := []string{filepath.Join(h.Etc, "crontab")}
	entries, err := os.ReadDir(filepath.Join(h.Etc, "cron.d"))
	if err != nil && !isAbsent(err) {
		failures = append(failures, err)
	}
	for _, e := range entries {
		if !setAside().MatchString(e.Name()) && !e.IsDir() {
			paths = append(paths, filepath.Join(h.Etc, "cron.d", e.Name()))
		}
	}
	for _, path := range paths {
		add(path, SystemFormat, func(context.Context) (Table, error) { return h.ReadFile(path) })
	}
	return tables, failures
}

// noTable matches what crontab -l says if the user has no crontab, or isn't allowed to have one.
var noTable = lazyRegexp(`no crontab|No such file|not allowed to use`)

// isAbsent includes files that are closed to the user. Hardened hosts always have some, and no alarm could end there.
func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, exec.ErrNotFound)
}

// inTime also gives up on a read that ignores its context.
func (h Host) inTime(name string, read func(context.Context) (Table, error)) (Table, error) {
	ctx, cancel := context.WithTimeout(context.Background(), h.Timeout)
	defer cancel()
	t, err := held.Await(ctx, 0, func() (Table, error) { return read(ctx) })
	if ctx.Err() != nil {
		return Table{}, fmt.Errorf("%s timed out after %v", name, h.Timeout)
	}
	return t, err
}

func listCrontab(ctx context.Context, user string) (Table, error) {
	var stderr bytes.Buffer
	list := exec.CommandContext(ctx, "crontab", "-l")
	list.Env = append(os.Environ(), "LC_ALL=C")
	list.Stderr = &stderr
	stdout, err := list.StdoutPipe()
	if err != nil {
		return Table{}, err
	}
	if err := list.Start(); err != nil {
		return Table{}, err
	}
	t, err := Read("crontab", stdout)
	if user != "" {
		t.Name = user + "'s crontab"
	}
	stdout.Close() // this ends a program that has more to write
	if exit := list.Wait(); err == nil && exit != nil && !noTable().Match(stderr.Bytes()) {
		err = fmt.Errorf("crontab -l failed: %v", exit)
	}
	return t, err
}
