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
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend/request/retry"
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
	full, _ := filepath.Abs(path)
	if full != filepath.Join(h.Etc, "crontab") && filepath.Dir(full) != filepath.Join(h.Etc, "cron.d") {
		return readFile(path)
	}
	t, err := h.readSystemFile(path, h.system())
	t.allUsers = true
	if err == nil && t.looksPersonal() {
		if personal, _ := h.personalTable(""); t.equals(personal) {
			return Table{Name: t.Name, Text: t.Text, Format: UserFormat}, nil
		}
	}
	return t, err
}

func (h Host) readSystemFile(path string, s system) (Table, error) {
	t, err := readFile(path)
	t.Format = SystemFormat
	t.system = s
	t.unread = h.whyUnread(path)
	t.unsafe = h.whyUnsafe(path, s)
	return t, err
}

// looksPersonal reports whether a system file has no user column. Many images copy a personal crontab to /etc/cron.d, and
// install it from there. Cron ignores that copy, but no run is lost.
func (t Table) looksPersonal() bool {
	if showsUserColumn(t.Text, func(word string) bool { return t.system.findUser(word) != absent }) {
		return false
	}
	for l := range t.lines(false) {
		if l.variable == "" && t.userRefusal(l).Text != "" {
			return true
		}
	}
	return false
}

func (t Table) equals(other Table) bool {
	return strings.TrimSpace(t.Text) == strings.TrimSpace(other.Text)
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
	Etc      string        // the directory with crontab and cron.d
	Timeout  time.Duration // for one table. crontab(1) may wait for a directory server, and a file for its mount
	AllUsers bool          // check every user's lines in Etc
}

// etcDir is a variable so that the linker can hide the machine's crontabs from a test.
var etcDir = "/etc"

// ThisHost has the usual places.
var ThisHost = Host{Etc: etcDir, Timeout: 10 * time.Second, AllUsers: os.Geteuid() == 0}

// Tables returns the user's personal crontab and those of the system, and an error for each one that could not be read.
func (h Host) Tables(user string) (tables []Table, failures []error) {
	supercronic := findSupercronicFiles()
	personal, err := h.personalTable(user)
	personalUnknown := err != nil && !isAbsent(err)
	if personalUnknown {
		failures = append(failures, err)
	} else if err == nil && !supercronic.includeText(personal) {
		tables = append(tables, personal)
	}
	paths, err := h.systemFiles()
	if err != nil && !isAbsent(err) {
		failures = append(failures, err)
	}
	system := h.system()
	for _, path := range paths {
		t, err := h.inTime(path, func(context.Context) (Table, error) {
			if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
				return Table{}, fs.ErrNotExist // a pipe or a device is no crontab
			}
			return h.readSystemFile(path, system)
		})
		if err != nil {
			if !isAbsent(err) && activeFile().MatchString(filepath.Base(path)) {
				failures = append(failures, err)
			}
			continue
		}
		t.Owner = user
		t.allUsers = h.AllUsers
		mayBeCopy := (personalUnknown || t.equals(personal)) && t.looksPersonal()
		if !mayBeCopy && !supercronic.includeFile(path) {
			tables = append(tables, t)
		}
	}
	return tables, failures
}

// spools are the directories of personal crontabs under Debian's cron, cronie and Alpine. They are relative to Etc.
var spools = []string{"../var/spool/cron/crontabs", "../var/spool/cron", "crontabs"}

// OthersTables returns the personal crontabs of all other users, if AllUsers is set. They only serve to tell root whose job it means.
func (h Host) OthersTables(user string) (tables []Table) {
	for _, spool := range spools {
		dir := filepath.Join(h.Etc, spool)
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			if !h.AllUsers || e.Name() == user || !e.Type().IsRegular() || h.system().findUser(e.Name()) == absent {
				continue
			}
			if t, err := readFile(filepath.Join(dir, e.Name())); err == nil {
				tables = append(tables, Table{Name: e.Name() + "'s crontab", Text: t.Text, Format: UserFormat, Owner: e.Name()})
			}
		}
	}
	return tables
}

// Closed returns the system's crontabs that Tables leaves out because the user may not read them.
func (h Host) Closed() (closed []string) {
	paths, err := h.systemFiles()
	if errors.Is(err, fs.ErrPermission) {
		closed = append(closed, filepath.Join(h.Etc, "cron.d"))
	}
	for _, path := range paths {
		if errors.Is(unix.Faccessat(unix.AT_FDCWD, path, unix.R_OK, unix.AT_EACCESS), fs.ErrPermission) {
			closed = append(closed, path)
		}
	}
	return closed
}

func (h Host) systemFiles() ([]string, error) {
	paths := []string{filepath.Join(h.Etc, "crontab")}
	entries, err := os.ReadDir(filepath.Join(h.Etc, "cron.d"))
	for _, e := range entries {
		if !setAside().MatchString(e.Name()) {
			paths = append(paths, filepath.Join(h.Etc, "cron.d", e.Name()))
		}
	}
	return paths, err
}

// listedReturn matches the carriage returns at the end of a line as Debian's crontab -l prints them. Elsewhere, or after
// a backslash, \r is more likely to be what the user wrote.
var listedReturn = lazyRegexp(`(?m)(^|[^\\\n])(\\r)+$`)

func (h Host) personalTable(user string) (Table, error) {
	t, err := h.inTime("crontab -l", func(ctx context.Context) (Table, error) { return listCrontab(ctx, user) })
	t.Text = listedReturn().ReplaceAllString(t.Text, "${1}\r")
	t.Format = UserFormat
	t.Owner = user
	return t, err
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
	t, err := retry.Await(ctx, 0, func() (Table, error) { return read(ctx) })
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
