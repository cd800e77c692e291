package lint

import (
	"context"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// system is what a host's files say about its users and its cron. The zero value stands for an unknown host.
type system struct {
	isDebian     bool // or one of its derivatives
	users        map[string]bool
	noOtherUsers bool
}

func (s system) findUser(name string) presence {
	switch {
	case s.users[name]:
		return present
	case s.noOtherUsers:
		return absent
	}
	return mayExist
}

// systemdUsers match the files of the accounts that systemd adds to those in /etc/passwd. They are relative to /etc.
var systemdUsers = []string{"userdb/*.user", "../run/userdb/*.user", "../run/host/userdb/*.user", "../usr/lib/userdb/*.user", "../var/lib/systemd/home/*.identity"}

// system doesn't ask a directory service such as LDAP, so on a host that has one, any user may exist.
func (h Host) system() system {
	passwd := h.textOf("passwd")
	includesNIS := strings.Contains("\n"+passwd, "\n+")
	s := system{isDebian: h.isLike("debian") || h.isLike("ubuntu"), users: map[string]bool{}}
	s.noOtherUsers = passwd != "" && !includesNIS && !h.hasDirectoryService()
	for entry := range strings.Lines(passwd) {
		name, _, _ := strings.Cut(entry, ":")
		s.users[name] = true
	}
	for _, pattern := range systemdUsers {
		files, _ := filepath.Glob(filepath.Join(h.Etc, pattern)) // fails only for a bad pattern
		for _, file := range files {
			s.users[strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))] = true
		}
	}
	return s
}

var userSources = lazyRegexp(`(?m)^\s*passwd\s*:([^#\n]*)`)

func (h Host) hasDirectoryService() bool {
	sources := userSources().FindStringSubmatch(h.textOf("nsswitch.conf"))
	if sources == nil {
		return runtime.GOOS == "darwin"
	}
	return slices.ContainsFunc(strings.Fields(sources[1]), func(source string) bool { return !among("files compat systemd", source) })
}

// isLike reports whether the host runs this distribution, or one that is derived from it.
func (h Host) isLike(id string) bool {
	release := variablesIn(h.textOf("os-release"))
	return among(release["ID"]+" "+release["ID_LIKE"], id)
}

// textOf returns a file in Etc that only warnings depend on, or "" if it can't be read.
func (h Host) textOf(name string) string {
	text, _ := h.readEtc(name)
	return text
}

func (h Host) readEtc(name string) (string, error) {
	file := filepath.Join(h.Etc, name)
	t, err := h.inTime(file, func(context.Context) (Table, error) { return readFile(file) })
	return t.Text, err
}
