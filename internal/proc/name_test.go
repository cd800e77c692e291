package proc

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgramCalledOnlyNamesExecutableFiles(t *testing.T) {
	bin := filepath.Join(t.TempDir(), "my programs")
	if err := os.Mkdir(bin, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, mode := range map[string]os.FileMode{"agent": 0o700, "s3cret": 0o600} {
		if err := os.WriteFile(filepath.Join(bin, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", bin)
	t.Chdir(bin)
	for title, want := range map[string]string{
		"agent": "agent", bin + "/agent": "agent", "./agent": "agent", "agent --token s3cret": "agent", "agent " + bin + "/s3cret": "agent",
		"": "", "s3cret": "", bin + "/s3cret": "", "agent-s3cret": "", "s3cret agent": "", "redis://:s3cret@db/agent": "", bin: "",
	} {
		if got := ProgramCalled(title); got != want {
			t.Errorf("%q: got %q, want %q", title, got, want)
		}
	}
}

func TestHangingFilesDelayOnlyOneSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, serverIsBack := time.Now(), make(chan struct{})
		search := func() string {
			<-serverIsBack
			return "agent"
		}
		for range 10 {
			if name := searchFiles(search); name != "" || time.Since(began) != fileTimeout {
				t.Errorf("%q after %v", name, time.Since(began))
			}
		}
		close(serverIsBack)
		synctest.Wait()
		if name := searchFiles(search); name != "agent" {
			t.Errorf("%q after the file system has come back", name)
		}
	})
}
