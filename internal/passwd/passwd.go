// Package passwd looks up Unix accounts. Package os/user is not enough: in a static binary it cannot ask LDAP or SSSD, and
// silently makes up their users from USER and HOME.
package passwd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Patience is how long a caller that can do without the answer waits for a directory service.
const Patience = 10 * time.Second

// Account is an entry of the password database. It is zero for an unknown user.
type Account struct{ Name, Home string }

// Local returns the account in /etc/passwd.
func Local(uid int) Account {
	entries, _ := os.ReadFile("/etc/passwd") // a container may have none
	return find(string(entries), uid)
}

// Getent returns the account according to getent(1), which also asks directory services.
func Getent(ctx context.Context, uid int) Account {
	program, err := exec.LookPath("getent")
	if err != nil {
		program = "/usr/bin/getent" // a job may have its own PATH
	}
	getent := exec.CommandContext(ctx, program, "passwd", strconv.Itoa(uid))
	getent.WaitDelay = Patience // a child of it may keep the pipe open
	entries, err := getent.Output()
	if err != nil {
		return Account{}
	}
	return find(string(entries), uid)
}

// find returns the first account with this ID.
func find(entries string, uid int) Account {
	if fields := findEntry(entries, uidField, strconv.Itoa(uid)); fields != nil {
		return Account{Name: fields[0], Home: fields[homeField]}
	}
	return Account{}
}

const uidField, gidField, homeField = 2, 3, 5

// findEntry returns the fields of the first line of passwd(5) with this value, or nil. It skips comments and references to NIS.
func findEntry(entries string, field int, value string) []string {
	for line := range strings.Lines(entries) {
		fields := strings.Split(strings.TrimSpace(line), ":")
		if len(fields) > homeField && fields[field] == value && strings.IndexAny(fields[0], "#+-") != 0 {
			return fields
		}
	}
	return nil
}

// WithHome returns the IDs of the first account in /etc/passwd that has this home directory.
func WithHome(home string) (uid, gid int, found bool) {
	entries, _ := os.ReadFile("/etc/passwd") // a container may have none
	fields := findEntry(string(entries), homeField, home)
	if fields == nil {
		return 0, 0, false
	}
	_, err := fmt.Sscan(fields[uidField]+" "+fields[gidField], &uid, &gid)
	return uid, gid, err == nil
}

// Describe names a user in a message.
func Describe(uid uint32) string {
	if name := Local(int(uid)).Name; name != "" {
		return fmt.Sprintf("%s (user id %d)", name, uid)
	}
	return fmt.Sprintf("user id %d", uid)
}

// LoginName returns the default user name for a database, or "" if this account has no name. USER comes before getent,
// because a different name could select a different database or schema, and so move existing locks.
func LoginName() string { return loginName() }

var loginName = sync.OnceValue(func() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	return Getent(ctx, os.Getuid()).Name
})
