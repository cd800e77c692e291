// Package target names the lock service of a command. A command finds its Target once, and passes it on to its keeper and
// to the release after a crash. So all of them use the same locks, even if a file or a variable changes meanwhile.
package target

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/envfile"
	"github.com/dlock/dlock/internal/limited"
)

// MachineFile names the lock service if no flag or variable does. It is a variable so that the linker can move it for a test.
var MachineFile = "/etc/dlock/backend"

// Target is a lock service, and the locks in it. It may contain a password. The zero value means the default directory of
// local files.
type Target struct {
	URL    string
	Source string // the flag, variable or file that URL comes from, for messages
	File   string // a file in which URL may get new credentials, or ""
	Path   string // the file of --path, which takes the place of a service

	Namespace    string
	NamespaceSet bool
	Doubtful     bool // Namespace comes from an empty variable, which may be an accident

	Outage time.Duration // that the user wants to survive, or 0
}

// SettingError is a mistake in what names the lock service. It shows no password.
type SettingError string

// Error returns the message.
func (e SettingError) Error() string { return string(e) }

func settingError(format string, args ...any) error {
	return SettingError(fmt.Sprintf(format, args...))
}

// FromURL returns the target of a URL. An empty one is an error: another service in its place would not exclude other hosts.
func FromURL(raw, source string) (Target, error) {
	if raw = strings.TrimSpace(raw); raw == "" {
		return Target{}, settingError("%s is empty; expected a URL such as redis://HOST", source)
	}
	return Target{URL: raw, Source: source, Outage: backend.OutageOf(raw)}, nil
}

// FromFile returns the target whose URL is in a file. The error is an *fs.PathError if the file cannot be read.
func FromFile(path string) (Target, error) {
	content, err := limited.ReadText(path, limited.SmallFile)
	if errors.Is(err, limited.ErrTooLarge) {
		return Target{}, settingError("%v; expected a file with one URL", err)
	} else if err != nil {
		return Target{}, err
	}
	raw, err := envfile.Value(string(content), "DLOCK_BACKEND")
	if err != nil {
		return Target{}, settingError("%s: %v", path, err)
	}
	t, err := FromURL(raw, path)
	if !IsStream(path) {
		t.File = path
	}
	return t, err
}

// IsStream reports whether a file can be read only once, or only by this process.
func IsStream(path string) bool {
	if IsDescriptor(path) {
		return true
	}
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// IsDescriptor reports whether a path means another file in each process, as /dev/stdin does.
func IsDescriptor(path string) bool {
	for _, descriptors := range []string{"/dev/stdin", "/dev/fd/", "/proc/self/"} {
		if strings.HasPrefix(path, descriptors) {
			return true
		}
	}
	return false
}

// Reread returns the target with the URL that its file has now.
func (t Target) Reread() (Target, error) {
	if t.File == "" {
		return t, nil
	}
	now, err := FromFile(t.File)
	t.URL = now.URL
	return t, err
}

// MarshalText encodes the target for another process. It writes a query string, since JSON would change bytes that are
// not UTF-8.
func (t Target) MarshalText() ([]byte, error) {
	v := url.Values{
		"url": {t.URL}, "source": {t.Source}, "file": {t.File}, "path": {t.Path},
		"doubtful": {strconv.FormatBool(t.Doubtful)}, "outage": {t.Outage.String()},
	}
	if t.NamespaceSet {
		v.Set("namespace", t.Namespace)
	}
	return []byte(v.Encode()), nil
}

// UnmarshalText reads what MarshalText has written. Its error shows none of the text.
func (t *Target) UnmarshalText(encoded []byte) error {
	v, err := url.ParseQuery(string(encoded))
	outage, invalid := time.ParseDuration(v.Get("outage"))
	if err != nil || invalid != nil {
		return errors.New("the text does not name a lock service")
	}
	*t = Target{
		URL: v.Get("url"), Source: v.Get("source"), File: v.Get("file"), Path: v.Get("path"),
		Namespace: v.Get("namespace"), NamespaceSet: v.Has("namespace"), Doubtful: v.Get("doubtful") == "true",
		Outage: outage,
	}
	return nil
}
