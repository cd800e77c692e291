package file

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
)

func TestHoldersLeaveWatchesToOthers(t *testing.T) {
	h := backendtest.MustAcquire(t, New(Options{Dir: t.TempDir()}), backendtest.Request("j", backendtest.Exclusive))
	defer backendtest.MustRelease(t, h)
	watching := 0
	for range 3 * cap(holderWatches) {
		w, done := watchForHolder(h.(*hold).state)
		defer done()
		if w.watcher != nil {
			watching++
		}
	}
	if watching == 0 || watching > cap(holderWatches) {
		t.Errorf("%d holders have a watch, want 1 to %d", watching, cap(holderWatches))
	}
}

func TestWatchReportsWhatLeavesTheRecordAlone(t *testing.T) {
	for what, happen := range map[string]func(h *hold, lockFile string) error{
		"a dead holder":       func(h *hold, _ string) error { return h.process.Close() },
		"a removed lock file": func(_ *hold, file string) error { return os.Remove(file) },
		"a renamed lock file": func(_ *hold, file string) error { return os.Rename(file, file+".old") },
		"a replaced lock file": func(_ *hold, file string) error {
			return errors.Join(os.WriteFile(file+".new", nil, 0o600), os.Rename(file+".new", file))
		},
	} {
		t.Run(what, func(t *testing.T) {
			dir := t.TempDir()
			h := backendtest.MustAcquire(t, New(Options{Dir: dir}), backendtest.Request("j", backendtest.Slots(2))).(*hold)
			defer h.Release(t.Context(), nil)
			w := newWatch(h.state)
			defer w.close()
			w.follow(h.lock, []record.Holder{{Token: h.grant.Token}})
			if !w.addFile(h.lockFile()) || len(w.changed) > 0 {
				t.Fatal("the watch has failed, or reports a change too early")
			}
			if err := happen(h, filepath.Join(dir, "j.lock")); err != nil {
				t.Fatal(err)
			}
			backendtest.Receive(t, w.changed, "the report")
		})
	}
}
