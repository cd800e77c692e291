package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/internal/integration/programs"
)

// useHost replaces PATH with a directory that has these programs. Each one notes when it's called.
func useHost(t *testing.T, names ...string) (dir string) {
	dir = t.TempDir()
	t.Setenv("PATH", dir)
	t.Setenv("DLOCK_TEST_SERVERS", t.TempDir())
	if _, err := programs.FindInstalled("bash"); err == nil {
		t.Skip("needs a system whose sbin and bin are different directories")
	}
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n: >\"$0.called\"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestWithoutAptNamesWhatTheServiceNeeds(t *testing.T) {
	useHost(t)
	err := run([]string{"unpack", "test", "redlock-majority"}, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "redis-server") || strings.Contains(err.Error(), "etcd") {
		t.Errorf("got %v", err)
	}
}

func TestLongerSuitePrintsTheCommandAndStops(t *testing.T) {
	dir := useHost(t, "apt-get", "sudo")
	var out strings.Builder
	if err := run([]string{"install-command", "test-all"}, &out); err != nil {
		t.Fatal(err)
	}
	command := strings.TrimSpace(out.String())
	if !strings.Contains(command, " --no-remove ") || !strings.Contains(command, " apprise") || strings.Contains(command, "server") {
		t.Errorf("the command is %q", command)
	}
	if err := run([]string{"unpack", "test-all"}, io.Discard); err == nil || !strings.HasSuffix(err.Error(), "hint: "+command) {
		t.Errorf("got %v", err)
	}
	if called, _ := filepath.Glob(filepath.Join(dir, "*.called")); len(called) > 0 {
		t.Errorf("it ran %v", called)
	}
}
