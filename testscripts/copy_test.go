//go:build testall

package testscripts

import (
	"bufio"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
	"github.com/dlock/dlock/testkit/etcdtest"
	"github.com/dlock/dlock/testkit/mysqltest"
	"github.com/dlock/dlock/testkit/postgrestest"
	"github.com/dlock/dlock/testkit/redistest"
	"github.com/dlock/dlock/testkit/tairtest"
)

// tryDlock runs dlock, which must exit with code, and returns all that it has printed.
func tryDlock(t *testing.T, code int, args ...string) string {
	t.Helper()
	c := exec.Command("dlock", args...)
	out, err := c.CombinedOutput()
	if c.ProcessState.ExitCode() != code {
		t.Fatalf("dlock %q: %v, want exit code %d\n%s", args, err, code, out)
	}
	return strings.TrimSpace(string(out))
}

func TestKilledCopyIsCompletedByTheNext(t *testing.T) {
	t.Parallel()
	const jobs = 600
	source, url := directoryWithJobs(t, jobs), redistest.Start(t).URL()
	distant, relays := throughRelays(t, url)
	relays[0].Distance(4 * copyDistance)
	c := exec.Command("dlock", "copy", "-v", "-b", source, distant)
	messages, err := c.StderrPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	progress, shown := regexp.MustCompile(`copying: [1-9]\d* of 600 locks done`), false
	for lines := bufio.NewScanner(messages); !shown && lines.Scan(); {
		shown = progress.MatchString(lines.Text())
	}
	_ = c.Process.Kill()
	if c.Wait() == nil || !shown {
		t.Fatal("the copy has ended without showing its progress")
	}
	if out := tryDlock(t, 0, "copy", "-v", "-b", source, url); !strings.Contains(out, "job-") || !strings.Contains(out, "already up to date") {
		t.Errorf("the second copy should add the rest: %s", out)
	}
	if out := tryDlock(t, 0, "copy", "-v", "-b", source, url); !strings.HasSuffix(out, ": 0; already up to date: 600") {
		t.Errorf("the third copy should add nothing: %s", out)
	}
}

func TestCopyRefusesItsServerUnderAnotherName(t *testing.T) {
	t.Parallel()
	url := redistest.Start(t).URL()
	alias, _ := throughRelays(t, url)
	tryDlock(t, 0, "run", "-b", url, "--once-per=day", "job", "true")
	tryDlock(t, 64, "copy", "-b", url, alias)
	for range 2 {
		tryDlock(t, 0, "copy", "-b", url, alias+"/1")
	}
}

func TestCopyTriesAWrongPasswordOnOneLockOnly(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, "--user", "job", "on", ">right", "~*", "&*", "+@all")
	url, relays := throughRelays(t, "redis://job:s3cret@"+server.Addr())
	out := tryDlock(t, 77, "copy", "-b", directoryWithJobs(t, 100), url)
	if strings.Count(out, "error:") != 1 || strings.Contains(out, "s3cret") || relays[0].Requests() > 10 {
		t.Errorf("after %d requests: %s", relays[0].Requests(), out)
	}
}

func TestCopyWithinAnAccountsConnectionLimit(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	server.Do("CREATE USER job PASSWORD 'pw' CONNECTION LIMIT 3", "GRANT ALL ON SCHEMA public TO job")
	source, url := directoryWithJobs(t, 300), "postgres://job:pw@"+server.Addr()+"/d"
	tryDlock(t, 0, "copy", "-b", source, url)
	if listed := tryDlock(t, 0, "inspect", "-b", url); strings.Count(listed, "job-") != 300 {
		t.Errorf("jobs are missing:\n%s", listed)
	}
}

// Administrators freeze the old server before a move, or have only a standby left.
func TestCopyFromAReadOnlySource(t *testing.T) {
	t.Parallel()
	type fill func(url string)
	for name, start := range map[string]func(*testing.T, fill) (url string){
		"postgres": func(t *testing.T, fill fill) string {
			server := postgrestest.Start(t)
			fill(server.URL("d"))
			server.Do("ALTER DATABASE d SET default_transaction_read_only = on")
			return server.URL("d")
		},
		"postgres standby": func(t *testing.T, fill fill) string {
			server := postgrestest.Start(t)
			fill(server.URL("d"))
			return server.Standby().URL("d")
		},
		"mysql": func(t *testing.T, fill fill) string {
			server := mysqltest.Start(t)
			fill(server.URL("d"))
			server.Do("SET GLOBAL read_only = 1")
			return server.URL("d")
		},
		"redis": func(t *testing.T, fill fill) string {
			server := redistest.Start(t)
			fill(server.URL())
			redistest.SetUser(t, server, "default", "-@write")
			return server.URL()
		},
	} {
		t.Run(name, func(t *testing.T) {
			from := start(t, func(url string) {
				tryDlock(t, 0, "run", "-b", url, "--once-per=30d", "job", "true")
				tryDlock(t, 0, "run", "-b", url, "--sequence=410", "deploy", "true")
				tryDlock(t, 0, "run", "-b", url, "a plain lock", "true")
			})
			to := directory(t.TempDir(), 0)
			tryDlock(t, 0, "copy", "-b", from, to)
			tryDlock(t, 0, "run", "-b", to, "--once-per=30d", "job", "false")
			tryDlock(t, 76, "run", "-b", to, "--sequence=409", "deploy", "true")
		})
	}
}

func TestCopyIgnoresAnotherProgramsKeyOnEtcd(t *testing.T) {
	t.Parallel()
	server := etcdtest.Start(t)
	from, to := server.URL()+"/jobs", directory(t.TempDir(), 0)
	tryDlock(t, 0, "run", "-b", from, "--once-per=30d", "job", "true")
	put := func(key string) {
		server.Post("kv/put", map[string][]byte{"key": []byte(key), "value": []byte("controller")})
	}
	put("jobs/leader/1")
	tryDlock(t, 0, "inspect", "-q", "-b", from, "leader")
	tryDlock(t, 0, "copy", "-b", from, to)
	put("jobs/job/1")
	tryDlock(t, 75, "copy", "-b", from, to)
}

func TestCopyOfAPauseThatConsulCannotHold(t *testing.T) {
	t.Parallel()
	from, to := directory(t.TempDir(), 0), consultest.Start(t).URL()
	token := tryDlock(t, 0, "acquire", "-q", "-b", from, "--ttl=72h", "job")
	tryDlock(t, 0, "run", "-b", from, "--once-per=30d", "other", "true")
	out := tryDlock(t, 75, "copy", "-b", from, to)
	_, command, _ := strings.Cut(out, ": dlock ")
	tryDlock(t, 0, strings.Fields(command)...)
	if out := tryDlock(t, 75, "copy", "-b", from, to); !strings.Contains(out, "end this one") {
		t.Errorf("the hint leads nowhere: %s", out)
	}
	tryDlock(t, 0, "release", "-b", from, "job", token)
	tryDlock(t, 0, "copy", "-b", from, to)
}

// dlock doctor advises this move.
func TestCopyFromTairToRedisOnOneServer(t *testing.T) {
	t.Parallel()
	addr := tairtest.Start(t).Addr()
	run := func(url string) string {
		return tryDlock(t, 0, "run", "-q", "-b", url, "--once-per=30d", "job", "echo", "ran")
	}
	run("tair://" + addr)
	tryDlock(t, 0, "copy", "-b", "tair://"+addr, "redis://"+addr)
	if out := run("redis://"+addr) + run("tair://"+addr); out != "" {
		t.Errorf("the job should skip on both: %s", out)
	}
}

// The manual warns of this in its steps for a move.
func TestFencingTokenCanDropInAMove(t *testing.T) {
	t.Parallel()
	fence := func(url string) uint64 {
		n, err := strconv.ParseUint(tryDlock(t, 0, "run", "-b", url, "--sequence=1", "deploy", "printenv", "DLOCK_FENCE"), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	from, to := redistest.Start(t).URL(), etcdPrefix(t)("", 1)
	before := fence(from)
	tryDlock(t, 0, "copy", "-b", from, to)
	if after := fence(to); after >= before {
		t.Errorf("%d follows %d, so the manual's warning is outdated", after, before)
	}
}

// The page about PostgreSQL warns of this.
func TestCopyIntoASubscriberConflicts(t *testing.T) {
	t.Parallel()
	s := startSubscription(t)
	statement := blockBelow(t, "../docs/backends/postgres.md", "Logical replication")
	s.subscriber.Do(statement)
	s.publisher.Do(statement)
	tryDlock(t, 0, "run", "-b", s.publisher.URL("d"), "--once-per=day", "nightly", "true")
	tryDlock(t, 0, "copy", "-b", s.publisher.URL("d"), s.subscriber.URL("d"))
	s.subscriber.Do("ALTER SUBSCRIPTION copy REFRESH PUBLICATION")
	backendtest.Eventually(t, "the subscriber finds a conflict", func() bool { return strings.Contains(s.subscriber.Log(), "duplicate key") })
}
