//go:build testall

package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/internal/boottime"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/daemon"
	"github.com/dlock/dlock/testkit/integration"
	"github.com/dlock/dlock/testkit/relay"
	"github.com/dlock/dlock/testkit/s3test"
)

// TestFaults lets a waiter get the lock after each fault of the server or of the network.
func TestFaults(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	r := relay.New(t, server.Addr())
	near, far := open(t, server.URL("x")), open(t, strings.Replace(server.URL("x"), server.Addr(), r.Addr(), 1))
	for name, fault := range map[string]struct{ before, after func() }{
		"restart":            {func() { server.Restart() }, func() {}},
		"hanging connection": {r.Hole, r.Pass},
		"closed connection":  {r.Cut, func() {}},
		"no connection":      {r.Refuse, r.Pass},
	} {
		h := backendtest.MustAcquire(t, near, lock(name))
		w := backendtest.Wait(t, far, lock(name))
		fault.before()
		if _, err := h.Renew(t.Context()); err != nil {
			t.Errorf("%s: renew: %v", name, err)
		}
		w.StillWaits(t)
		backendtest.MustRelease(t, h)
		fault.after()
		next := w.Hold(t)
		if next.Grant().Fence <= h.Grant().Fence {
			t.Errorf("%s: fence %d after %d", name, next.Grant().Fence, h.Grant().Fence)
		}
		backendtest.MustRelease(t, next)
	}
}

// proxy passes requests on to a server, and returns the URL of the locks below x. change may change each answer.
func proxy(t *testing.T, server *s3test.Server, transport http.RoundTripper, change func(*http.Response)) string {
	t.Helper()
	pass := &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: server.Addr()})
			r.Out.Host = r.In.Host // is signed
		},
		ModifyResponse: func(r *http.Response) error { change(r); return nil },
	}
	l := httptest.NewServer(integration.Buffered(pass))
	t.Cleanup(l.Close)
	return strings.Replace(server.URL("x"), server.Addr(), strings.TrimPrefix(l.URL, "http://"), 1)
}

// twice sends each conditional write twice, as a proxy does when the first answer is lost. It returns the second answer.
type twice struct{}

func (twice) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil || r.Header.Get("If-Match")+r.Header.Get("If-None-Match") == "" {
		return http.DefaultTransport.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	first := r.Clone(r.Context())
	first.Body, r.Body = io.NopCloser(bytes.NewReader(body)), io.NopCloser(bytes.NewReader(body))
	answer, err := http.DefaultTransport.RoundTrip(first)
	if err != nil {
		return nil, err
	}
	answer.Body.Close()
	return http.DefaultTransport.RoundTrip(r)
}

func TestRepeatedWrite(t *testing.T) {
	t.Parallel()
	b := open(t, proxy(t, s3test.Start(t), twice{}, func(*http.Response) {}))
	h := backendtest.MustAcquire(t, b, lock("j"))
	if _, err := h.Renew(t.Context()); err != nil {
		t.Errorf("renewal: %v", err)
	}
	backendtest.MustRelease(t, h)
}

// unquoting is a proxy that removes the quotes from If-Match.
type unquoting struct{ rewritten atomic.Bool }

func (u *unquoting) RoundTrip(r *http.Request) (*http.Response, error) {
	if etag := r.Header.Get("If-Match"); strings.Contains(etag, `"`) {
		r.Header.Set("If-Match", strings.Trim(etag, `"`))
		u.rewritten.Store(true)
	}
	return http.DefaultTransport.RoundTrip(r)
}

func TestProxyMayRewriteConditions(t *testing.T) {
	t.Parallel()
	var front unquoting
	useEveryRequest(t, open(t, proxy(t, s3test.Start(t), &front, func(*http.Response) {})))
	if !front.rewritten.Load() {
		t.Error("the proxy has rewritten nothing")
	}
}

// TestClocks checks that nobody gets a lock before the end of its lease, if the servers have clocks that differ.
func TestClocks(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	ahead := func(d time.Duration) *Backend {
		return open(t, proxy(t, server, nil, func(r *http.Response) {
			now, err := http.ParseTime(r.Header.Get("Date"))
			if err != nil {
				t.Error(err)
			}
			r.Header.Set("Date", now.Add(d).Format(http.TimeFormat))
		}))
	}
	early, late := ahead(time.Second), ahead(-time.Second)
	for name, order := range map[string][2]*Backend{"late": {late, early}, "early": {early, late}} {
		req := lock(name)
		req.TTL = time.Second
		h := backendtest.MustAcquire(t, order[0], req)
		next := backendtest.MustAcquire(t, order[1], lock(name))
		if left := h.Grant().Lease.Deadline().Sub(boottime.Now()); left > 0 {
			t.Errorf("the clock of the holder is %s: the lock was taken %v before the end of its lease", name, left)
		}
		backendtest.MustRelease(t, next)
	}
}

// TestLogin checks wrong keys, and keys that change while a lock is held.
func TestLogin(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	_, err := open(t, strings.Replace(server.URL("x"), s3test.Secret, "wrong", 1)).Acquire(t.Context(), backendtest.NoWait(lock("j")))
	if !errors.Is(err, backend.ErrDenied) || backend.Retryable(err) {
		t.Errorf("wrong keys: %v, want %v", err, backend.ErrDenied)
	}
	opts := options(t, server.URL("x"))
	now := ""
	opts.Reload = func() (Options, error) { return ParseURL(now) }
	b := New(opts)
	defer b.Close()
	h := backendtest.MustAcquire(t, b, lock("j"))
	server.ChangeSecret("new")
	now = strings.Replace(server.URL("x"), server.Addr(), daemon.ClosedAddr(t), 1) // the lock stays at its store
	if _, err := h.Renew(t.Context()); err != nil {
		t.Errorf("renew with a new key: %v", err)
	}
	backendtest.MustRelease(t, h)
}

// TestRegion checks that dlock finds the region of a bucket.
func TestRegion(t *testing.T) {
	t.Parallel()
	b := open(t, s3test.Start(t, "--region", "eu-west-1").URL("x"))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, lock("j")))
	if got := *b.region.Load(); got != "eu-west-1" {
		t.Errorf("the region is %s", got)
	}
}

// TestForeignObject checks that dlock never replaces an object that it did not write.
func TestForeignObject(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	b := open(t, server.URL("x"))
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, lock("j")))
	for _, text := range []string{"hello", "{}", `{"name": "k", "record": {}}`} {
		if err := os.WriteFile(server.File("x/j.lock"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if h, err := b.Acquire(t.Context(), lock("j")); err == nil || backend.Retryable(err) {
			t.Errorf("with %q in the object: %v, %v", text, h, err)
		}
		if now, err := os.ReadFile(server.File("x/j.lock")); err != nil || string(now) != text {
			t.Errorf("the object became %q, %v", now, err)
		}
	}
}

// TestList lists more locks than one answer contains, also with names that no key can have.
func TestList(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	b := open(t, server.URL("x"))
	names := []string{"..", "J", "a/b", "j", strings.Repeat("ü", 100)}
	for _, name := range names {
		backendtest.MustAcquire(t, b, lock(name))
	}
	for i := range 1000 { // the most that the server sends at once
		name := fmt.Sprintf("n%03d", i)
		names = append(names, name)
		text := fmt.Sprintf(`{"name": %q, "record": {"last": {"start": 1}}}`, name)
		if err := os.WriteFile(server.File("x/"+name+suffix), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	list, err := b.Inspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range list {
		got = append(got, s.Name)
	}
	if slices.Sort(names); !slices.Equal(got, names) {
		t.Errorf("%d names, want %d: %q", len(got), len(names), got)
	}
}
