package place

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlock/dlock/backend/file"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/backend/services"
	"github.com/dlock/dlock/engine/target"
)

// Match says how the lock service of a line relates to another one.
type Match int

// The results of Compare.
const (
	Different  Match = iota
	Same             // the same URL or directory
	SameKind         // another URL for the same kind of server, and one server has many URLs
	Unreadable       // the line's backend file can't be read, or its directory doesn't answer
	Hidden           // only the job can read its backend file, which is a pipe or has a relative path
)

// Service is a lock service that this process uses.
type Service struct {
	target.Target
	Dir string // of its file locks, if every path to that directory should count as the same service
}

// Compare says whether a line has chosen this service. It ignores namespaces. isOtherUser makes it distrust the line's backend file.
func (s Service) Compare(ctx context.Context, line Choice, isOtherUser bool) Match {
	switch {
	case line.Source == Defaults && s.URL == "":
		return Same
	case line.Source == Defaults:
		return Different
	case line.Source == URL:
		return s.compareURL(ctx, strings.TrimSpace(line.Value))
	case !filepath.IsAbs(line.Value):
		return Hidden
	case line.Value == s.File:
		return Same
	}
	return inTime(ctx, func() Match {
		if target.IsStream(line.Value) { // reading it would take the URL away from the job
			return Hidden
		}
		url, err := readURL(line.Value, isOtherUser)
		if err != nil {
			return Unreadable
		}
		return s.compareURL(ctx, url)
	})
}

func readURL(path string, isOtherUser bool) (string, error) {
	if isOtherUser {
		return readOtherUsersURL(path)
	}
	t, err := target.FromFile(path)
	return t.URL, err
}

func (s Service) compareURL(ctx context.Context, url string) Match {
	switch {
	case services.Place(url) == services.Place(s.URL):
		return Same
	case s.Dir != "":
		return inTime(ctx, func() Match {
			if LeadsTo(url, s.Dir) {
				return Same
			}
			return Different
		})
	case services.SameKind(url, s.URL):
		return SameKind
	}
	return Different
}

// inTime gives up on a file system that hangs.
func inTime(ctx context.Context, compare func() Match) Match {
	match, err := retry.Await(ctx, 0, func() (Match, error) { return compare(), nil })
	if err != nil {
		return Unreadable
	}
	return match
}

// LeadsTo reports whether a URL is that of the file locks in this directory.
func LeadsTo(url, dir string) bool {
	opts, err := file.ParseURL(url)
	if err != nil {
		return false
	}
	if opts.Dir == dir {
		return true
	}
	named, _ := os.Stat(opts.Dir) // SameFile accepts nil
	meant, _ := os.Stat(dir)
	return os.SameFile(named, meant)
}
