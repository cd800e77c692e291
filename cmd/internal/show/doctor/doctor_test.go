package doctor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/contend"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/backend/request/retry"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/memorytest"
	"github.com/dlock/dlock/testkit/virtualtime"
)

var jobs = Options{TTL: 30 * time.Second}

// wantCheck fails unless a check has this name and level, and these words in its text or hint.
func wantCheck(t *testing.T, checks []backend.Check, name string, level backend.Level, words string) {
	t.Helper()
	if !slices.ContainsFunc(checks, func(c backend.Check) bool {
		return c.Name == name && c.Level == level && strings.Contains(c.Text+" "+c.Hint, words)
	}) {
		t.Errorf("want %s %s with %q, got %+v", level, name, words, checks)
	}
}

func TestCheckRoundTrip(t *testing.T) {
	for _, c := range []struct {
		longest, ttl time.Duration
		want         backend.Level
	}{
		{time.Millisecond, 30 * time.Second, backend.OK},
		{1499 * time.Millisecond, 30 * time.Second, backend.OK},
		{1500 * time.Millisecond, 30 * time.Second, backend.Warn},
		{9999 * time.Millisecond, 30 * time.Second, backend.Warn},
		{10 * time.Second, 30 * time.Second, backend.Fail},
		{100 * time.Millisecond, time.Second, backend.Warn},
	} {
		if got := checkRoundTrip(c.longest, c.ttl); got.Level != c.want {
			t.Errorf("%v of %v: %+v, want %s", c.longest, c.ttl, got, c.want)
		}
	}
}

// slowService needs three connections of 4 seconds for each new session.
type slowService struct{ backend.Backend }

func (slowService) connect(ctx context.Context) error { return retry.Sleep(ctx, 12*time.Second) }

func (s slowService) Inspect(ctx context.Context, _ ...string) ([]backend.Status, error) {
	return nil, s.connect(ctx)
}

func (s slowService) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	return s.Backend.Acquire(ctx, req)
}

// The waiter needs longer than the TTL to connect, so doctor must keep renewing the first lock.
func TestSlowConnection(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		checks := Examine(t.Context(), slowService{new(memorytest.Server).Open("")}, Options{TTL: 10 * time.Second})
		wantCheck(t, checks, "hand-over", backend.OK, "a waiter got the lock")
	})
}

// lockedTable is a database during a backup: each statement waits for a second, and then finds the lock busy.
type lockedTable struct{ backend.Backend }

func (s lockedTable) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	return contend.Acquire(ctx, req, s)
}

func (s lockedTable) Try(ctx context.Context) (backend.Hold, error) {
	if err := s.Wait(ctx); err != nil {
		return nil, backend.NetworkError("db", err)
	}
	return nil, &backend.BusyError{Holders: []backend.Holder{{Owner: backend.Owner{Kind: backend.Foreign, Reason: "the table is locked"}}}}
}

func (lockedTable) Wait(ctx context.Context) error {
	defer retry.Sent(ctx, "db").Progressed()
	return retry.Sleep(ctx, time.Second)
}

func (lockedTable) Withdraw(context.Context) {}

func TestBusyTestLockGetsAPromptVerdict(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		began := time.Now()
		checks := Examine(t.Context(), lockedTable{new(memorytest.Server).Open("")}, jobs)
		wantCheck(t, checks, "take", backend.Fail, "the table is locked")
		if took := time.Since(began); took > acquireLimit+time.Second {
			t.Errorf("the verdict took %v", took)
		}
	})
}

// silentAfterBusy finds the lock busy, and then stops answering. Its waiter doesn't notice that.
type silentAfterBusy struct {
	backend.Backend
	silent bool
}

func (s *silentAfterBusy) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	s.silent = true
	_ = req.Waiting(backend.Wait{})
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

func (s *silentAfterBusy) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	if !s.silent {
		return s.Backend.Inspect(ctx, names...)
	}
	<-ctx.Done()
	return nil, backend.NetworkError("silent-db", ctx.Err())
}

func TestOutageIsNotReportedAsABusyTestLock(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		checks := Examine(t.Context(), &silentAfterBusy{Backend: new(memorytest.Server).Open("")}, jobs)
		wantCheck(t, checks, "take", backend.Fail, "silent-db")
	})
}

type withoutCredentials struct{ backend.Backend }

func (withoutCredentials) Inspect(context.Context, ...string) ([]backend.Status, error) {
	return nil, httpclient.NoCredentials("s3://locks", errors.New("the helper has failed"))
}

func TestMissingCredentialsProveNoAnswer(t *testing.T) {
	checks := Examine(t.Context(), withoutCredentials{new(memorytest.Server).Open("")}, jobs)
	if len(checks) != 2 || checks[0].Name != "reachable" || checks[0].Level == backend.OK || checks[1].Level != backend.Fail {
		t.Errorf("%+v", checks)
	}
}

// deafService wakes no waiter, which asks again only after 15 seconds.
type deafService struct{ backend.Backend }

func (s deafService) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	h, err := s.Backend.Acquire(ctx, req)
	if req.Waiting != nil {
		time.Sleep(15 * time.Second)
	}
	return h, err
}

func TestWaiterThatIsNotWoken(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		checks := Examine(t.Context(), deafService{new(memorytest.Server).Open("")}, jobs)
		wantCheck(t, checks, "hand-over", backend.Warn, "did not wake a waiter")
	})
}

// narrowService allows only the lock nightly, and predicts that nothing works.
type narrowService struct {
	backend.Backend
	readsAll bool
}

func (s narrowService) Inspect(ctx context.Context, names ...string) ([]backend.Status, error) {
	if !s.readsAll && !slices.Equal(names, []string{"nightly"}) {
		return nil, backend.ErrDenied
	}
	return s.Backend.Inspect(ctx, names...)
}

func (s narrowService) Acquire(ctx context.Context, req backend.Request) (backend.Hold, error) {
	if req.Name != "nightly" {
		return nil, backend.ErrDenied
	}
	return s.Backend.Acquire(ctx, req)
}

func (narrowService) Check(context.Context, time.Duration) []backend.Check {
	return []backend.Check{{Name: "rights", Level: backend.Fail}, {Name: "version", Level: backend.Fail}, {Name: "space", Level: backend.Fail}}
}

func TestRightsForOneLock(t *testing.T) {
	for readsAll, denied := range map[bool]string{false: "authenticated", true: "take"} {
		virtualtime.Test(t, func(t *testing.T) {
			b, named := narrowService{new(memorytest.Server).Open(""), readsAll}, Options{TTL: jobs.TTL, Name: "nightly"}
			wantCheck(t, Examine(t.Context(), b, jobs), denied, backend.Fail, "dlock doctor NAME")

			checks := Examine(t.Context(), b, named)
			wantCheck(t, checks, "hand-over", backend.OK, "")
			wantCheck(t, checks, "rights", backend.OK, "nightly")
			wantCheck(t, checks, "version", backend.Warn, "the test lock works")
			wantCheck(t, checks, "space", backend.Fail, "")

			job := backendtest.MustAcquire(t, b, backendtest.NoWait(backendtest.Request("nightly", backendtest.Exclusive)))
			wantCheck(t, Examine(t.Context(), b, named), "take", backend.Warn, "nightly is busy")
			backendtest.MustRelease(t, job)
		})
	}
}

func TestCheckOutage(t *testing.T) {
	const ttl, outage = 30 * time.Second, 2 * time.Minute
	for _, c := range []struct {
		limits       backend.Limits
		ttl, granted time.Duration
		level        backend.Level
		words        string
	}{
		{backend.Limits{}, ttl, ttl, backend.OK, "up to 15s with a TTL of 30s. If a failover takes longer"},
		{backend.Limits{Outage: outage}, ttl, ttl, backend.Warn, "use --ttl 2m19s"},
		{backend.Limits{Outage: outage}, 139 * time.Second, 139 * time.Second, backend.OK, "up to 2m "},
		{backend.Limits{Outage: outage}, 139 * time.Second, ttl, backend.Warn, "does not grant a lease long enough"},
		{backend.Limits{Outage: outage, MaxLease: ttl}, ttl, ttl, backend.Warn, "does not grant a lease long enough"},
		{backend.Limits{Outage: outage, EndsWithConnection: true}, ttl, ttl, backend.Warn, "when its connection ends"},
		{backend.Limits{Outage: outage, NoDeadline: true}, ttl, 0, backend.OK, "no lease"},
	} {
		wantCheck(t, []backend.Check{checkOutage(c.limits, c.ttl, backend.Lease{TTL: c.granted})}, "outage", c.level, c.words)
	}
}

func TestCheckBackendFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backend")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for url, hasSecret := range map[string]bool{
		"redis://:hunter2@host": true, "s3://KEY:hun/ter2@bucket": true, "redis://u:hun?ter2@host": true, "redis://u:2hunter@host:1/0": true,
		"redlock://a:1,:hunter2@b,c": true, "postgres://host/db?sslmode=require&password=hunter2": true,
		"redis+sentinel://a/m?sentinel-password=hunter2": true, "redis+unix://:hunter2@/run/redis.sock": true,
		"redis://host:6379": false, "postgres://user@host:5432/db": false, "mysql://user:@host": false, "file:///a:b@c": false,
		"consul://host:8500?token-file=/etc/token": false, "postgres://host:5432/db?user=me@example": false,
	} {
		for mode, public := range map[os.FileMode]bool{0o644: true, 0o640: false} {
			if err := os.Chmod(path, mode); err != nil {
				t.Fatal(err)
			}
			checks := CheckBackendFile(path, url)
			if warns := len(checks) > 0; warns != (hasSecret && public) || warns && strings.Contains(checks[0].Text+checks[0].Hint, "ter2") {
				t.Errorf("%s with mode %o: %+v", url, mode, checks)
			}
		}
	}
}

func TestClockThatCanStopJobs(t *testing.T) {
	for _, c := range []struct {
		ahead time.Duration
		level backend.Level
		words string
	}{
		{10 * time.Second, backend.OK, "10s ahead of"},
		{11 * time.Second, backend.Warn, "11s ahead of"},
		{-40 * time.Second, backend.Warn, "40s behind"},
	} {
		virtualtime.Test(t, func(t *testing.T) {
			server := &memorytest.Server{Ahead: c.ahead}
			wantCheck(t, Examine(t.Context(), server.Open(""), jobs), "clock", c.level, c.words)
		})
	}
}
