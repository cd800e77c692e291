package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Descriptor is a file descriptor that a path names, as /dev/stdout, /dev/fd/3 and /proc/1/fd/1 do.
type Descriptor struct {
	Number int
	Own    bool // it belongs to this process

	path      string
	resolved  string // the path without the links that led to it
	untrusted bool   // one of those belongs to another user
}

// maxLinks is the number of symbolic links that Linux follows.
const maxLinks = 40

// FindDescriptor returns the descriptor that path names, directly or through symbolic links. It need not be open.
//
// Another user's link only counts if it leads to a stream, such as a container's output. Otherwise that user could have root
// write into any file that they can open for reading.
func FindDescriptor(path string) (Descriptor, bool) {
	d, found := followLinks(path)
	if info, err := os.Stat(path); found && err == nil && d.isTrap(info) {
		return Descriptor{}, false
	}
	return d, found
}

// isTrap reports whether the path has led to a file that another user may have chosen.
func (d Descriptor) isTrap(target fs.FileInfo) bool {
	if target.Mode()&(fs.ModeNamedPipe|fs.ModeCharDevice|fs.ModeSocket) != 0 {
		return false
	}
	expected, _ := os.Stat(d.resolved) // nil equals no file
	return d.untrusted || (!d.Own && !os.SameFile(target, expected))
}

// followLinks is FindDescriptor, whoever owns the links.
func followLinks(path string) (Descriptor, bool) {
	next := path
	if cwd, err := os.Getwd(); err == nil && !filepath.IsAbs(path) {
		next = cwd + "/" + path
	}
	dir, untrusted := "/", false
	for links := 0; next != "" && links <= maxLinks; {
		var name string
		name, next, _ = strings.Cut(next, "/")
		here := filepath.Join(dir, name) // dir has no links, so this is right for ".." too
		if number, err := strconv.ParseUint(name, 10, 31); err == nil && next == "" {
			if lists, own := listsDescriptors(dir); lists {
				return Descriptor{Number: int(number), Own: own, path: path, resolved: here, untrusted: untrusted}, true
			}
		}
		target, err := os.Readlink(here)
		if err != nil {
			dir = here
			continue
		}
		links++
		untrusted = untrusted || !isTrustedLink(here)
		if filepath.IsAbs(target) {
			dir = "/"
		}
		next = target + "/" + next
	}
	return Descriptor{}, false
}

// isTrustedLink reports whether a link belongs to root or to this user. In a user namespace, the host's root has another
// ID, which is that of /proc's owner.
func isTrustedLink(path string) bool {
	var link, proc unix.Stat_t
	_ = unix.Stat("/proc", &proc) // an error leaves 0
	isLink := unix.Lstat(path, &link) == nil && link.Mode&unix.S_IFMT == unix.S_IFLNK
	return isLink && slices.Contains([]uint32{0, proc.Uid, uint32(os.Geteuid())}, link.Uid)
}

// listsDescriptors reports whether dir lists the descriptors of a process, and whether that is this process.
// It goes by the name, since /dev/stdout also exists where /proc is not mounted.
func listsDescriptors(dir string) (lists, own bool) {
	match := regexp.MustCompile(`^/(?:dev|proc/(?:self|thread-self|(\d+))(?:/task/\d+)?)/fd$`).FindStringSubmatch(dir)
	if match == nil {
		return false, false
	}
	self, _ := os.Readlink("/proc/self") // differs from the PID if /proc belongs to another namespace
	return true, match[1] == "" || match[1] == self
}

// inherited reports whether this process got fd from its parent, and may write to it. The files that it has opened
// itself are close-on-exec.
func inherited(fd int) bool {
	mode, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	flags, _ := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
	return err == nil && mode&unix.O_ACCMODE != unix.O_RDONLY && flags&unix.FD_CLOEXEC == 0
}

func (d Descriptor) check() error {
	switch {
	case !d.Own:
		return writable(d.path, unix.W_OK)
	case d.Number == unix.Stdin:
		return fmt.Errorf("%s is standard input", d.path)
	case !inherited(d.Number):
		return fmt.Errorf("%s is not an open file descriptor for writing", d.path)
	}
	return nil
}

// Create is like os.Create, except that it keeps the earlier output of a descriptor. The file is not written atomically.
func Create(path string) (*os.File, error) {
	d, found := followLinks(path)
	if !found {
		return os.Create(path)
	}
	if err := d.check(); err != nil {
		return nil, err
	}
	return d.open()
}

// open returns a file that adds to what the descriptor has received. Closing it leaves the descriptor open.
func (d Descriptor) open() (*os.File, error) {
	f, err := d.duplicate()
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && d.isTrap(info) { // the links and the descriptor may have changed since FindDescriptor
		f.Close()
		return nil, fmt.Errorf("%s leads through another user's link to an open file", d.path)
	}
	return f, nil
}

func (d Descriptor) duplicate() (*os.File, error) {
	if !d.Own {
		return os.OpenFile(d.path, os.O_WRONLY|os.O_APPEND|unix.O_NOCTTY, 0)
	}
	// Opening the path would lose the offset in a file, and fail for a socket such as the journal's.
	fd, err := unix.FcntlInt(uintptr(d.Number), unix.F_DUPFD_CLOEXEC, unix.Stderr+1)
	if err != nil {
		return nil, &os.PathError{Op: "write to", Path: d.path, Err: err}
	}
	return os.NewFile(uintptr(fd), d.path), nil
}

func (d Descriptor) stream(write func(io.Writer) error) error {
	f, err := d.open()
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
