package testscripts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"golang.org/x/sys/unix"
)

func TestInspectMentionsFcntlLock(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	mention := regexp.MustCompile(fmt.Sprintf(`pid %d\b.* holds an fcntl`, os.Getpid()))
	free := regexp.MustCompile(`state +free`)
	for _, kind := range []int16{unix.F_WRLCK, unix.F_RDLCK, unix.F_UNLCK} {
		if err := unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: kind, Start: 10, Len: 1}); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("dlock", "inspect", "--path", f.Name()).CombinedOutput()
		if err != nil || !free.Match(out) || mention.Match(out) != (kind != unix.F_UNLCK) {
			t.Errorf("lock type %d: %v\n%s", kind, err, out)
		}
	}
}
