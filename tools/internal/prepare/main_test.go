package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/integration/programs"
)

// useHost replaces PATH with a directory that has these programs. Each one notes when it's called.
func useHost(t *testing.T, names ...string) (dir string) {
	dir = t.TempDir()
	t.Setenv("PATH", dir)
	t.Setenv("HOME", dir)
	t.Setenv("XDG_CACHE_HOME", dir)
	t.Setenv("ALL_SERVICES", "")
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
	useHost(t, "bash", "cmp")
	err := run([]string{"unpack", "test", "redlock-majority"}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "redis-server") || strings.Contains(err.Error(), "etcd") {
		t.Errorf("got %v", err)
	}
}

func TestLongerSuitePrintsTheCommandAndStops(t *testing.T) {
	dir := useHost(t, "apt-get", "sudo")
	var out strings.Builder
	if err := run([]string{"install-command", "test-all"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	command := strings.TrimSpace(out.String())
	if !strings.Contains(command, " --no-remove ") || !strings.Contains(command, " apprise") || strings.Contains(command, "server") {
		t.Errorf("the command is %q", command)
	}
	if err := run([]string{"unpack", "test-all"}, io.Discard, io.Discard); err == nil || !strings.HasSuffix(err.Error(), "hint: "+command) {
		t.Errorf("got %v", err)
	}
	if called, _ := filepath.Glob(filepath.Join(dir, "*.called")); len(called) > 0 {
		t.Errorf("it ran %v", called)
	}
}

// gapsWithEtcd prepares "make test" on a host without apt or Go, whose etcd is a script. It returns the reason for each
// service that is left out.
func gapsWithEtcd(t *testing.T, script string) map[string]string {
	dir := useHost(t, "bash", "cmp")
	if err := os.WriteFile(filepath.Join(dir, "etcd"), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := run([]string{"provide", "test"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DLOCK_TEST_GAPS", out.String())
	gaps, err := integration.Gaps()
	if err != nil {
		t.Fatal(err)
	}
	reasons := map[string]string{}
	for _, gap := range gaps {
		for _, service := range gap.Services {
			reasons[service] = gap.Reason
		}
	}
	return reasons
}

func TestMakeTestGoesOnWithoutServers(t *testing.T) {
	reasons := gapsWithEtcd(t, "echo etcd Version: 3.3.25")
	for service, want := range map[string]string{"etcd": "3.3.25", "redis": "no apt", "tair": "no apt", "consul": "can't download", "s3": "can't download"} {
		if !strings.Contains(reasons[service], want) {
			t.Errorf("%s: the reason is %q, want %q", service, reasons[service], want)
		}
	}
	for _, service := range []string{"file", "kubernetes"} {
		if reason, ok := reasons[service]; ok {
			t.Errorf("%s needs no server, but is left out: %s", service, reason)
		}
	}
}

func TestBrokenServerIsNotLeftOut(t *testing.T) {
	if reason, ok := gapsWithEtcd(t, "exit 1")["etcd"]; ok {
		t.Errorf("it's left out: %s", reason)
	}
}

func TestWhenAMissingProgramIsAFailure(t *testing.T) {
	useHost(t, "bash", "cmp", "flock")
	for _, tt := range []struct {
		suite, allServices string
		fails              bool
	}{
		{"test", "1", true},
		{"test consul", "", true},
		{"test kubernetes", "", true},
		{"test file", "1", false}, // only helpers are missing
		{"test-all file", "", true},
	} {
		t.Setenv("ALL_SERVICES", tt.allServices)
		if err := run(strings.Fields("provide "+tt.suite), io.Discard, io.Discard); (err != nil) != tt.fails {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
