//go:build linux && testall

package testscripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlock/dlock/backend/redis"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/relay"
)

// awaitRenewal waits until the lock's key has longer to live than a moment ago.
func (l *leased) awaitRenewal(s *redistest.Server, name string) {
	l.t.Helper()
	client, last := s.Client(), time.Hour
	l.await("a renewal", func() bool {
		before := last
		last = client.PTTL(l.t.Context(), "dlock:{"+name+"}").Val()
		return last > before
	})
}

// lock opens the locks of a server, for a contender of the test's own.
func lock(t *testing.T, s *redistest.Server) *redis.Backend {
	t.Helper()
	b := redis.New(redis.Options{Namespace: "dlock", Addrs: []string{s.Addr()}})
	t.Cleanup(func() { b.Close() })
	return b
}

// TestCommandIsDeadBeforeAnybodyElseHasTheLock: when a contender straight at the server
// gets the lock, no process of the command lives.
func TestCommandIsDeadBeforeAnybodyElseHasTheLock(t *testing.T) {
	t.Parallel()
	eachEnding(t, endings, repetitions(2, 34), redistest.Start, func(t *testing.T, s *redistest.Server, end ending) {
		cutOff(t, s, s.Addr(), redisURL, lock(t, s), end)
	})
}

func TestRestartedServerWithoutDataStopsTheCommand(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	l := startLeased(t, s.URL(), "run", "--ttl", "4s", "j", "--", "sh", "-c", tree)
	l.awaitStart()
	s.Restart()
	l.wantCode(76)
	if alive := l.alive(); len(alive) > 0 {
		t.Errorf("of the command live %v", alive)
	}
}

func TestRestartedServerWithItsDataDisturbsNobody(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "--appendonly", "yes", "--appendfsync", "always")
	l := startLeased(t, s.URL(), "run", "--ttl", "6s", "--grace", "1", "j", "--", "sh", "-c", until(0))
	l.awaitStart()
	s.Restart()
	for range 2 {
		l.awaitRenewal(s, "j")
	}
	l.write("go")
	l.wantCode(0)
	if said := l.said(); said != "" {
		t.Errorf("stderr:\n%s", said)
	}
}

func TestReleaseIntoAHole(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	client := s.Client()
	start := func(t *testing.T, ttl string) (*leased, *relay.Relay) { return endCutOff(t, s.Addr(), redisURL, ttl) }
	together(t, map[string]func(*testing.T){
		"for good": func(t *testing.T) {
			l, _ := start(t, "5s")
			l.wantCode(7)
			if said := l.said(); !regexp.MustCompile(`^dlock: warning: 5s: could not be released, and expires in .*\n$`).MatchString(said) {
				t.Errorf("stderr:\n%s", said)
			}
		},
		"for a while": func(t *testing.T) {
			l, r := start(t, "1m")
			time.Sleep(3 * time.Second)
			r.Pass()
			l.wantCode(7)
			if said := l.said(); said != "" || client.Exists(t.Context(), "dlock:{1m}").Val() != 0 {
				t.Errorf("not released; stderr:\n%s", said)
			}
		},
		"with a second interrupt": func(t *testing.T) {
			l, _ := start(t, "2h")
			begun := time.Now()
			for done := false; !done; { // the first ones may still go to the runner
				l.signal(syscall.SIGINT)
				select {
				case <-l.ended:
					done = true
				case <-time.After(20 * time.Millisecond):
				}
			}
			t.Logf("ended %v after the interrupt", time.Since(begun))
			l.wantCode(7)
			if said := l.said(); !strings.Contains(said, "could not be released, and expires in") {
				t.Errorf("stderr:\n%s", said)
			}
		},
	}, func(t *testing.T, test func(*testing.T)) { test(t) })
}

// The server grants the lock, but the answer is lost, and then the lock. That was no run for --once-per.
func TestLostAnswerIsNoRun(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	client := s.Client()
	exists := func() bool { return client.Exists(t.Context(), "dlock:{j}").Val() == 1 }
	r := relay.New(t, s.Addr())
	for late := true; late; { // until the answer was still on its way
		r.Delay(50 * time.Millisecond)
		l := startLeased(t, "redis://"+r.Addr(), "run", "--ttl", "1s", "--once-per", "1h", "j", "--", "touch", "started")
		for !exists() && !l.exists("started") {
			time.Sleep(time.Millisecond)
		}
		r.Refuse()
		late = l.exists("started")
		l.await("the end of the lease", func() bool { return !exists() })
		r.Pass()
		if l.code() != 0 { // it had the answer, and then lost the lock
			late = true
		} else if !l.exists("started") {
			t.Errorf("the command did not run; stderr:\n%s", l.said())
		}
		client.FlushAll(t.Context())
	}
}

func TestKeyInOtherHandsStopsTheCommand(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	client := s.Client()
	for what, order := range map[string][]any{
		"overwritten": {"set", "dlock:{overwritten}", "other", "px", 60000},
		"deleted":     {"del", "dlock:{deleted}"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			l := startLeased(t, s.URL(), "run", "--ttl", "3s", "--grace", "1", what, "--", "sh", "-c", `trap 'exit 0' TERM; touch started; while :; do sleep 0.1; done`)
			l.awaitStart()
			if err := client.Do(t.Context(), order...).Err(); err != nil {
				t.Fatal(err)
			}
			before := client.Get(t.Context(), "dlock:{"+what+"}").Val()
			l.wantCode(76)
			if after := client.Get(t.Context(), "dlock:{"+what+"}").Val(); after != before {
				t.Errorf("the key was %q and is %q", before, after)
			}
			cause := map[string]string{"overwritten": "another holder has the lock now", "deleted": "its key has expired, or was evicted or deleted"}[what]
			want := "dlock: error: " + what + ": lost: no longer held on " + s.URL() + ": " + cause + "; the command is being stopped\n"
			if said := l.said(); !strings.Contains(said, want) { // the shell may say something, too
				t.Errorf("stderr:\n%swant:\n%s", said, want)
			}
		})
	}
}

// TestSuccessIsSilent looks at the output of runs whose renewals went well, and not so well.
func TestSuccessIsSilent(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	for what, meanwhile := range map[string]func(*relay.Relay){
		"renewed": func(*relay.Relay) {}, "cut": (*relay.Relay).Cut,
		// The first renewal is due after 5 s. dlock warns 4 s later.
		"a renewal failed": func(r *relay.Relay) { r.Refuse(); time.Sleep(5500 * time.Millisecond); r.Pass() },
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			r := relay.New(t, s.Addr())
			l := startLeased(t, "redis://"+r.Addr(), "run", "--ttl", "15s", "--grace", "1", what, "--", "sh", "-c", `printf 'a\0b'; `+until(0))
			l.awaitStart()
			meanwhile(r)
			l.awaitRenewal(s, what)
			l.write("go")
			l.wantCode(0)
			out, _ := os.ReadFile(filepath.Join(l.Dir, "stdout"))
			if string(out) != "a\x00b" || l.said() != "" {
				t.Errorf("stdout %q, stderr %q", out, l.said())
			}
		})
	}
}

func TestPasswordIsShownNowhere(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "--requirepass", "secret")
	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte("redis://:secret@"+s.Addr()), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		what string
		code int
	}{
		{`-v run j -- sh -c 'tr "\0" "\n" </proc/$PPID/cmdline; env'`, 0},
		{"acquire --ttl 1h k", 0},
		{"run -n k -- true", 75},
		{"inspect", 0},
		{"inspect --json -v", 0},
		{"release k no", 76},
		{"release --force --yes k ffffff", 76},
	} {
		what, code := step.what, step.code
		c := exec.Command("sh", "-c", "unset DLOCK_BACKEND; exec dlock --backend-file "+file+" "+what)
		out, _ := c.CombinedOutput()
		if got := c.ProcessState.ExitCode(); got != code || strings.Contains(string(out), "secret") {
			t.Errorf("dlock %s: exit code %d, want %d\n%s", what, got, code, out)
		}
	}
}

func TestWaitIsIndependentOfTheTTL(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	b := lock(t, s)
	holder := startLeased(t, s.URL(), "run", "--ttl", "4s", "j", "--", "sh", "-c", until(0))
	holder.awaitStart()
	waiter := startLeased(t, s.URL(), "run", "--ttl", "4s", "-w", "30s", "j", "--", "touch", "started")
	waiter.await("its place in line", func() bool { return len(backendtest.InspectOne(t, b, "j").Waiters) == 1 })
	for deadline := time.Now().Add(9 * time.Second); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if st := backendtest.InspectOne(t, b, "j"); len(st.Waiters) != 1 || len(st.Holders) != 1 {
			t.Fatalf("in the middle: %+v", st)
		}
	}
	holder.write("go")
	holder.wantCode(0)
	waiter.wantCode(0)
	if !waiter.exists("started") {
		t.Error("the waiter's command did not run")
	}
}
