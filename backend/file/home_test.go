package file

import (
	"os"
	"path/filepath"
	"testing"
)

func TestHomeOfADirectoryUser(t *testing.T) {
	empty, otherEmpty, used, otherUsed := t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()
	blocked, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	writeFile(t, filepath.Join(used, userDir, "j.lock"), "")
	writeFile(t, filepath.Join(otherUsed, userDir, "j.lock"), "")
	writeFile(t, filepath.Join(blocked, ".local"), "")
	if err := os.Symlink(used, link); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		own, former, want string
		warns             bool
	}{
		"no HOME":            {empty, "", empty, false},
		"a different HOME":   {empty, otherEmpty, empty, false},
		"locks in HOME":      {empty, used, used, true},
		"locks in both":      {otherUsed, used, used, true},
		"the same directory": {used, used, used, false},
		"a link to it":       {used, link, link, false},
		"an unknown account": {"", used, used, false},
		"a missing home":     {empty + "/none", otherEmpty, otherEmpty, false},
		"an unusable home":   {blocked, empty, empty, false},
	} {
		if got, r := chooseHome(54321, c.own, c.former); got != c.want || (r != risk{}) != c.warns {
			t.Errorf("%s: %s, %+v; want %s, with a warning: %v", name, got, r, c.want, c.warns)
		}
	}
}

func TestHOMECountsOnlyWhereItDidBefore(t *testing.T) {
	for _, c := range []struct {
		uid              int
		user, home, want string
	}{{os.Getuid(), "app", "/h", "/h"}, {os.Getuid(), "", "/h", ""}, {os.Getuid(), "app", "h", ""}, {os.Getuid() + 1, "app", "/h", ""}} {
		t.Setenv("USER", c.user)
		t.Setenv("HOME", c.home)
		if got := formerHome(c.uid); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
