//go:build testall

package mysqltest

import (
	"os"
	"path/filepath"
	"testing"
)

func TestInstallerKeepsTemporaryTablesOfOtherServers(t *testing.T) {
	f, shared, own := findFlavor(t), t.TempDir(), t.TempDir()
	table := filepath.Join(shared, "#sql-temptable-1-1-1.MAI")
	if err := os.WriteFile(table, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", shared)
	if err := f.initialize(filepath.Join(own, "data"), own); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(table); err != nil {
		t.Errorf("the other server's table is gone: %v", err)
	}
}

func TestVersionOmitsWarnings(t *testing.T) {
	const script = "#!/bin/sh\necho \"$(date) [Warning] no MAC address\" >&2\necho Ver 10.11\n"
	f := flavor{server: filepath.Join(t.TempDir(), "mariadbd")}
	if err := os.WriteFile(f.server, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	if got, want := string(f.version(t)), "Ver 10.11\n"; got != want {
		t.Errorf("version = %q, want %q", got, want)
	}
}
