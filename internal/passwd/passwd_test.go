package passwd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFind(t *testing.T) {
	const entries = "#old:x:7:7::/old:\n+nis:x:7:7::/nis:\nshort:x:7\n\nother:x:70:7::/other:\nwww-data:x:7:9:Web:/var/www:/bin/sh\nalias:x:7:7::/alias:"
	for uid, want := range map[int]Account{7: {"www-data", "/var/www"}, 9: {}} {
		if got := find(entries, uid); got != want {
			t.Errorf("user %d: %+v, want %+v", uid, got, want)
		}
	}
}

func TestGetent(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	script := "#!/bin/sh\n[ \"$*\" = 'passwd 54321' ] && echo 'app:*:54321:100::/home/app:/bin/sh'\n"
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	for uid, want := range map[int]Account{54321: {"app", "/home/app"}, 54322: {}} {
		if got := Getent(t.Context(), uid); got != want {
			t.Errorf("user %d: %+v, want %+v", uid, got, want)
		}
	}
}
