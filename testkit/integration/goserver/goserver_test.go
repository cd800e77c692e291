package goserver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/integration/cache"
)

func TestFindSubstitute(t *testing.T) {
	const installs, fails = `/bin/mkdir "$5"`, "exit 1"
	for name, tt := range map[string]struct {
		anyVersion string
		built      bool
		programs   map[string]string
		want       string // the end of the path, or empty for the pinned server
	}{
		"the version matters":     {"", false, map[string]string{"server": "", "micromamba": installs}, ""},
		"the pinned one is built": {"1", true, map[string]string{"server": "", "micromamba": installs}, ""},
		"on PATH":                 {"1", false, map[string]string{"server": "", "micromamba": installs}, "/programs/server"},
		"from conda-forge":        {"1", false, map[string]string{"micromamba": installs}, "/conda-server-1/bin/server"},
		"conda-forge lacks it":    {"1", false, map[string]string{"micromamba": fails}, ""},
		"without micromamba":      {"1", false, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			home := t.TempDir()
			programs := filepath.Join(home, "programs")
			t.Setenv("HOME", home)
			t.Setenv("XDG_CACHE_HOME", home)
			t.Setenv("PATH", programs)
			t.Setenv("DLOCK_TEST_ANY_VERSION", tt.anyVersion)
			if err := os.Mkdir(programs, 0o755); err != nil {
				t.Fatal(err)
			}
			for program, script := range tt.programs {
				if err := os.WriteFile(filepath.Join(programs, program), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			if tt.built {
				if _, err := cache.Get("server-2", func(path string) error { return os.Mkdir(path, 0o755) }); err != nil {
					t.Fatal(err)
				}
			}
			path, ok := Server{pinned: "server-2", substitute: "server", condaPackage: "server=1"}.findSubstitute()
			if ok != (tt.want != "") || !strings.HasSuffix(path, tt.want) {
				t.Errorf("found %q, %v; want %q", path, ok, tt.want)
			}
		})
	}
}
