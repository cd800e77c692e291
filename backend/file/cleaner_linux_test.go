package file

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

// cleanable returns the files below dir that systemd-tmpfiles would remove once they're old.
func cleanable(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil && info.Mode() != os.ModeSticky|0o600 {
			names = append(names, entry.Name())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// asAccount returns a Backend that takes dir for the default directory of a service account.
func asAccount(dir string) *Backend {
	return New(Options{Dir: accountBase + "/../.." + dir, Implicit: true})
}

func runPeriodicJob(t *testing.T, b *Backend) {
	t.Helper()
	h := backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Exclusive))
	backendtest.KeepPeriod(t, b, "j", false)
	backendtest.MustRelease(t, h)
}

func TestCleanerSparesTheFilesOfAnAccount(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "locks")
	runPeriodicJob(t, asAccount(dir))
	if names := cleanable(t, dir); len(names) > 0 {
		t.Errorf("it would remove %q", names)
	}
}

func TestStartsProtectTheFilesOfAnEarlierRelease(t *testing.T) {
	for what, start := range map[string]func(*Backend, backend.PeriodRecord){
		"a skip": func(_ *Backend, read backend.PeriodRecord) {
			if err := read.Keep(t.Context(), false); err != nil {
				t.Fatal(err)
			}
		},
		"a run": func(b *Backend, _ backend.PeriodRecord) {
			runPeriodicJob(t, b)
			runPeriodicJob(t, b) // now the former spare has the period
		},
	} {
		dir := filepath.Join(t.TempDir(), "locks")
		runPeriodicJob(t, New(Options{Dir: dir}))
		before := cleanable(t, dir)

		b := asAccount(dir)
		backendtest.InspectOne(t, b, "j")
		read, err := b.LoadPeriod(t.Context(), "j")
		if err != nil || read.Keep == nil || !slices.Equal(cleanable(t, dir), before) {
			t.Fatalf("reading has changed the files, or missed their mode: %v", err)
		}
		start(b, read)
		if names := cleanable(t, dir); slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) != ".spare" }) {
			t.Errorf("after %s, the cleaner would remove %q", what, names)
		}
	}
}
