package file

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
)

func TestConformance(t *testing.T) {
	backendtest.Run(t, "", func(t *testing.T) backendtest.Service {
		dir := filepath.Join(t.TempDir(), "locks")
		return backendtest.Service{
			Dial: func(namespace string) backend.Backend { return New(Options{Dir: dir, Namespace: namespace}) },
			InLine: func(name string, n int) {
				if readKernelLocks() == nil {
					if n > 1 {
						t.Skip("waiters have no order on this system")
					}
					return
				}
				queue := filepath.Join(dir, baseName("", name)+stateSuffix, queueName)
				backendtest.Eventually(t, "the waiters are in the queue", func() bool { return countLocks(t, queue) == n })
			},
			Wipe: func() {
				if err := os.Rename(dir, filepath.Join(t.TempDir(), "wiped")); err != nil {
					t.Error(err)
				}
			},
			Newer: func(name string) {
				writeFile(t, filepath.Join(dir, baseName("", name)+stateSuffix, recordName), "dlock-record-2 something new")
			},
			Crash: func(_ backend.Backend, h backend.Hold) {
				unlock(h.(*hold).process)
				unlock(h.(*hold).kernel)
			},
			Fallback: longestNap,
		}
	})
}

// countLocks returns the number of processes that have the kernel lock of a file or wait for it.
func countLocks(t *testing.T, path string) int {
	t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		t.Fatal(err)
	}
	return len(readKernelLocks()[inodeOf(st)])
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestCancelledWaiterLeavesNoFiles(t *testing.T) {
	b := newBackend(t)
	h := mustAcquire(t, b, request("j", exclusive))
	enough := errors.New("enough")
	w := backendtest.Wait(t, b, request("j", exclusive))
	w.Cancel(enough)
	if err := w.Err(t); !errors.Is(err, enough) {
		t.Errorf("cancelled wait: %v, want its cause", err)
	}
	mustRelease(t, h)
	noProcessFiles(t, b, "j")
}

func noProcessFiles(t *testing.T, b *Backend, name string) {
	t.Helper()
	left, err := filepath.Glob(filepath.Join(b.opts.Dir, name+stateSuffix, processPrefix+"*"))
	if err != nil || len(left) != 0 {
		t.Errorf("process files left: %v, %v", left, err)
	}
}

func TestRevokeNowNamesTheProcess(t *testing.T) {
	b := newBackend(t)
	req := request("j", exclusive)
	h := mustAcquire(t, b, req)
	defer mustRelease(t, h)
	_, err := b.Revoke(t.Context(), "j", req.Token, true)
	if pid := fmt.Sprint("signal pid ", req.Owner.PID); !errors.Is(err, backend.ErrUnsupported) || !strings.Contains(err.Error(), pid) {
		t.Errorf("revoke now of a kernel lock: %v, want ErrUnsupported and the advice to %s", err, pid)
	}
}

func TestTamperingIsALoss(t *testing.T) {
	for what, tamper := range map[string]func(dir string) error{
		"record removed": func(dir string) error { return os.Remove(filepath.Join(dir, "j.dlock", recordName)) },
		"record replaced": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "j.dlock", recordName), []byte("{}"), 0o600)
		},
		"lock file removed": func(dir string) error { return os.Remove(filepath.Join(dir, "j.lock")) },
	} {
		t.Run(what, func(t *testing.T) {
			b := newBackend(t)
			h := mustAcquire(t, b, request("j", exclusive))
			if err := tamper(b.opts.Dir); err != nil {
				t.Fatal(err)
			}
			if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrLost) {
				t.Errorf("renewal: %v, want ErrLost", err)
			}
			_ = h.Release(t.Context(), nil)
			mustRelease(t, mustAcquire(t, b, noWait(request("j", exclusive))))
		})
	}
}

// TestReadersDoNotHinderEachOther takes a shared lock with --no-wait from several clients at the same time. It does so in
// rounds, since macOS polls for the mutex, and readers that never pause could keep one of them from it.
func TestReadersDoNotHinderEachOther(t *testing.T) {
	b := newBackend(t)
	for round := 0; round < 300 && !t.Failed(); round++ {
		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() {
				h, err := b.Acquire(t.Context(), noWait(request("j", backend.Mode{Kind: backend.Shared})))
				if err == nil {
					err = h.Release(t.Context(), nil)
				}
				if err != nil {
					t.Errorf("a reader among readers: %v", err)
				}
			})
		}
		readers.Wait()
	}
}

func TestHardLinkInADirectoryOfAnotherUser(t *testing.T) {
	path := t.TempDir()
	d, err := openDir(path, false)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	d.owner++ // of the directory that root uses, for example
	if err := errors.Join(os.WriteFile(path+"/theirs", nil, 0o600), os.Link(path+"/theirs", path+"/"+spareName)); err != nil {
		t.Fatal(err)
	}
	if _, err := d.openFile(spareName, unix.O_WRONLY); err == nil {
		t.Error("dlock writes to a file with a second name")
	}
}

func TestRemovedLockFileLetsNobodyIn(t *testing.T) {
	b := newBackend(t)
	h := mustAcquire(t, b, request("j", exclusive))
	if err := os.Remove(filepath.Join(b.opts.Dir, "j.lock")); err != nil {
		t.Fatal(err)
	}
	mustBeBusy(t, b, request("j", exclusive))
	mustRelease(t, h)
}

// TestReleaseReportsALostResult puts a directory in the place of the next record.
func TestReleaseReportsALostResult(t *testing.T) {
	b := newBackend(t)
	h := mustAcquire(t, b, request("j", exclusive))
	spare := filepath.Join(b.opts.Dir, "j"+stateSuffix, spareName)
	if err := errors.Join(os.RemoveAll(spare), os.Mkdir(spare, 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := h.Release(t.Context(), &backend.Result{}); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("release: %v, want ErrUnavailable", err)
	}
	if err := os.Remove(spare); err != nil {
		t.Fatal(err)
	}
	mustRelease(t, mustAcquire(t, b, noWait(request("j", exclusive))))
}

func TestDamagedRecordsAreNoObstacle(t *testing.T) {
	holder := func(h record.Holder) string {
		s := &stored{Boot: "x", BootedAt: 1}
		s.Holders = []record.Holder{h}
		return string(s.format())
	}
	whole := holder(record.Holder{Token: "a", Mode: exclusive})
	for what, text := range map[string]string{
		"empty": "", "half": whole[:len(whole)/2], "foreign": `["x"]`, "huge": strings.Repeat("x", maxRecord+1),
		"process 1":  holder(record.Holder{Token: "a", Mode: exclusive, Owner: backend.Owner{PID: 1}}),
		"bad token":  holder(record.Holder{Token: "../../../etc/passwd", Mode: exclusive}),
		"bad mode":   holder(record.Holder{Token: "a", Mode: backendtest.Slots(-4)}),
		"version 0":  "dlock-record-0 ",
		"no version": "dlock-record- ",
	} {
		t.Run(what, func(t *testing.T) {
			b := newBackend(t)
			mustRelease(t, mustAcquire(t, b, request("j", exclusive)))
			if err := os.WriteFile(recordPath(b), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			inspectOne(t, b, "j")
			mustRelease(t, mustAcquire(t, b, noWait(request("j", exclusive))))
		})
	}
}

func recordPath(b *Backend) string { return filepath.Join(b.opts.Dir, "j"+stateSuffix, recordName) }

func TestRecordOfALaterVersionIsLeftAlone(t *testing.T) {
	b := newBackend(t)
	mustRelease(t, mustAcquire(t, b, request("j", exclusive)))
	const text = "dlock-record-2 something new"
	if err := os.WriteFile(recordPath(b), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Acquire(t.Context(), request("j", exclusive)); !errors.Is(err, backend.ErrUnavailable) {
		t.Errorf("acquire: %v, want ErrUnavailable", err)
	}
	if got, _ := os.ReadFile(recordPath(b)); string(got) != text {
		t.Errorf("the record was changed to %q", got)
	}
}

func TestFencesGrowAlsoWhenTheRecordIsLost(t *testing.T) {
	b := newBackend(t)
	var last uint64
	for i := range 20 {
		h := mustAcquire(t, b, request("j", exclusive))
		if f := h.Grant().Fence; f <= last {
			t.Fatalf("fence %d after %d", f, last)
		} else {
			last = f
		}
		mustRelease(t, h)
		if i%5 == 0 {
			if err := errors.Join(os.Remove(recordPath(b)), os.RemoveAll(filepath.Join(b.opts.Dir, "j.dlock", spareName))); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestExcludesFlock(t *testing.T) {
	b := newBackend(t)
	h := mustAcquire(t, b, request("j", exclusive))
	path := filepath.Join(b.opts.Dir, "j.lock")
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := flock(f, unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, errWouldBlock) {
		t.Errorf("flock beside a hold: %v", err)
	}
	mustRelease(t, h)
	if err := flock(f, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		t.Errorf("flock of a free lock: %v", err)
	}
	mustBeBusy(t, b, request("j", exclusive))
	mustBeBusy(t, b, request("j", shared))
	next := backendtest.Wait(t, b, request("j", exclusive))
	unlock(f)
	mustRelease(t, next.Hold(t))
}

func TestStoppedMutexHolderIsAServiceThatDoesNotAnswer(t *testing.T) {
	b := newBackend(t)
	mustRelease(t, mustAcquire(t, b, request("j", exclusive)))
	mutex, err := os.Open(filepath.Join(b.opts.Dir, "j.dlock", mutexName))
	if err != nil {
		t.Fatal(err)
	}
	defer mutex.Close()
	if err := flock(mutex, unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	cause := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cause)
	_, err = b.Acquire(ctx, request("j", exclusive))
	if !errors.Is(err, backend.ErrUnavailable) || !errors.Is(err, cause) {
		t.Errorf("acquire: %v, want ErrUnavailable and the cause", err)
	}
	list, err := b.Inspect(t.Context())
	if err != nil || len(list) != 1 || !errors.Is(list[0].Err, backend.ErrUnavailable) {
		t.Errorf("inspect: %+v, %v; want one lock that cannot be read", list, err)
	}
}

func TestRemovedOrMovedDirectoryIsALoss(t *testing.T) {
	for what, tamper := range map[string]func(dir string) error{
		"all removed":   os.RemoveAll,
		"all moved":     func(dir string) error { return os.Rename(dir, dir+".old") },
		"state removed": func(dir string) error { return os.RemoveAll(filepath.Join(dir, "j.dlock")) },
		"state moved":   func(dir string) error { return os.Rename(filepath.Join(dir, "j.dlock"), filepath.Join(dir, "x")) },
	} {
		t.Run(what, func(t *testing.T) {
			b := newBackend(t)
			h := mustAcquire(t, b, request("j", exclusive))
			if err := tamper(b.opts.Dir); err != nil {
				t.Fatal(err)
			}
			if _, err := h.Renew(t.Context()); !errors.Is(err, backend.ErrLost) {
				t.Errorf("renewal: %v, want ErrLost", err)
			}
			_ = h.Release(t.Context(), nil)
		})
	}
}

func TestRecordThatIsFullTakesNoMore(t *testing.T) {
	b := newBackend(t)
	big := func() backend.Request {
		req := backendtest.Detached(request("j", shared), time.Hour)
		req.Owner.Reason = strings.Repeat("x", maxRecord/2)
		return req
	}
	mustAcquire(t, b, big())
	var err error
	for range 3 {
		if _, err = b.Acquire(t.Context(), big()); err != nil {
			break
		}
	}
	if !errors.Is(err, backend.ErrUnavailable) {
		t.Fatalf("acquire with a full record: %v, want ErrUnavailable", err)
	}
	mustBeBusy(t, b, request("j", exclusive)) // nobody was forgotten
}

func TestKilledHoldersLeaveNoFiles(t *testing.T) {
	b := newBackend(t)
	for range 3 {
		h := mustAcquire(t, b, request("j", exclusive)).(*hold)
		unlock(h.process) // as the kernel does when the process dies
		unlock(h.kernel)
	}
	mustRelease(t, mustAcquire(t, b, request("j", exclusive)))
	noProcessFiles(t, b, "j")
}

func TestPermissionsAreSetAfterAKill(t *testing.T) {
	b := newBackend(t)
	if err := os.Mkdir(b.opts.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(b.opts.Dir, 0o770|os.ModeSetgid); err != nil {
		t.Fatal(err)
	}
	mustRelease(t, mustAcquire(t, b, request("j", exclusive)))
	queue, empty := filepath.Join(b.opts.Dir, "j.dlock", queueName), filepath.Join(b.opts.Dir, "k.dlock")
	private := filepath.Join(b.opts.Dir, "l.dlock") // another directory, which somebody has moved here
	err := errors.Join(os.Chmod(queue, 0o600), os.Mkdir(empty, 0o700), os.Mkdir(private, 0o700), os.Mkdir(private+"/data", 0o700))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"j", "k", "l"} {
		mustRelease(t, mustAcquire(t, b, request(name, exclusive)))
	}
	for path, want := range map[string]os.FileMode{queue: 0o660, empty: 0o770, private: 0o700} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s has mode %v, %v; want %v", path, info.Mode(), err, want)
		}
	}
}

// TestForeignFileIsLockedAndLeftAlone checks that dlock can lock a file that contains data, as flock(1)
// can. The file keeps its content and permissions. So does a directory.
func TestForeignFileIsLockedAndLeftAlone(t *testing.T) {
	b := newBackend(t)
	data, folder := filepath.Join(b.opts.Dir, "j.lock"), filepath.Join(b.opts.Dir, "k.lock")
	err := errors.Join(os.Mkdir(b.opts.Dir, 0o700), os.Chmod(b.opts.Dir, 0o770),
		os.WriteFile(data, []byte("my data"), 0o600), os.Mkdir(folder, 0o700))
	if err != nil {
		t.Fatal(err)
	}
	for _, mode := range []backend.Mode{exclusive, shared, backendtest.Slots(2)} {
		h := mustAcquire(t, b, request("j", mode))
		mustBeBusy(t, b, request("j", exclusive))
		mustRelease(t, h)
		if _, err := b.Acquire(t.Context(), request("k", mode)); !errors.Is(err, backend.ErrUnavailable) {
			t.Errorf("a directory in the place of a lock file: %v", err)
		}
	}
	token := mustAcquire(t, b, backendtest.Detached(request("j", exclusive), time.Hour)).Grant().Token
	if _, err := b.Revoke(t.Context(), "j", token, true); err != nil {
		t.Error(err)
	}
	if err := b.Forget(t.Context(), "j"); err != nil {
		t.Error(err)
	}
	text, err := os.ReadFile(data)
	if err != nil || string(text) != "my data" {
		t.Errorf("the file holds %q, %v", text, err)
	}
	for path, want := range map[string]os.FileMode{data: 0o600, folder: 0o700} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s has mode %v, %v; want %v", path, info.Mode(), err, want)
		}
	}
}

// Short names for the helpers of the conformance suite.
var (
	exclusive, shared = backendtest.Exclusive, backendtest.Shared

	request     = backendtest.Request
	noWait      = backendtest.NoWait
	mustAcquire = backendtest.MustAcquire
	mustRelease = backendtest.MustRelease
	mustBeBusy  = backendtest.MustBeBusy
	inspectOne  = backendtest.InspectOne
)

func newBackend(t *testing.T) *Backend {
	t.Helper()
	return New(Options{Dir: filepath.Join(t.TempDir(), "locks")})
}
