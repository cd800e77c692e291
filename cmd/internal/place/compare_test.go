package place

import (
	"cmp"
	"os"
	"syscall"
	"testing"

	"github.com/dlock/dlock/engine/target"
)

func TestCompare(t *testing.T) {
	dir := t.TempDir()
	if err := cmp.Or(os.WriteFile(dir+"/url", []byte("redis://db\n"), 0o600), syscall.Mkfifo(dir+"/pipe", 0o600), os.Symlink(".", dir+"/link")); err != nil {
		t.Fatal(err)
	}
	server, defaults := Service{Target: target.Target{URL: "redis://db"}}, Service{Dir: dir}
	for _, c := range []struct {
		service Service
		line    Choice
		want    Match
	}{
		{server, Choice{Source: URL, Value: " redis://db\n"}, Same},
		{server, Choice{Source: URL, Value: "redis://former"}, SameKind},
		{server, Choice{Source: URL, Value: "postgres://db"}, Different},
		{server, Choice{Source: File, Value: dir + "/url"}, Same},
		{server, Choice{Source: MachineFile, Value: dir + "/url"}, Same},
		{server, Choice{Source: File, Value: dir + "/missing"}, Unreadable},
		{server, Choice{Source: File, Value: dir + "/pipe"}, Hidden},
		{server, Choice{Source: File, Value: "url"}, Hidden},
		{server, Choice{}, Different},
		{defaults, Choice{}, Same},
		{defaults, Choice{Source: URL, Value: "file://" + dir + "/link"}, Same},
		{defaults, Choice{Source: URL, Value: "file:///"}, Different},
	} {
		for _, isOtherUser := range []bool{false, true} {
			if got := c.service.Compare(t.Context(), c.line, isOtherUser); got != c.want {
				t.Errorf("%+v on %+v: got %d, want %d", c.line, c.service, got, c.want)
			}
		}
	}
}

// The user may replace the file after Compare has looked at it.
func TestOtherUsersFileIsNoStream(t *testing.T) {
	dir := t.TempDir()
	if err := cmp.Or(os.Symlink("/dev/zero", dir+"/device"), syscall.Mkfifo(dir+"/pipe", 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"device", "pipe", "pipe/url"} {
		if got, _ := readOtherUsersURL(dir + "/" + file); got != "" {
			t.Errorf("%s: read %q", file, got)
		}
	}
}
