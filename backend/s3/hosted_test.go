package s3

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/request/httpclient"
	"github.com/dlock/dlock/testkit/backendtest"
)

// hosted returns a Backend whose requests, to whatever host, reach a store on this machine. Each goes to front first, which
// returns the status and code of a refusal, or 0.
func hosted(t *testing.T, address string, front func(http.ResponseWriter, *http.Request) (int, string)) *Backend {
	store := &quirkyStore{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, code := front(w, r); status != 0 {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
			return
		}
		store.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	b := open(t, address)
	at, err := b.objectStore()
	if err != nil {
		t.Fatal(err)
	}
	dial := func(_ context.Context, network, _ string) (net.Conn, error) {
		return net.Dial(network, server.Listener.Addr().String())
	}
	at.http = httpclient.New(&http.Transport{DialContext: dial, DialTLSContext: dial, DisableCompression: true})
	return b
}

const someStore = "s3://k:s@b/x?endpoint=http://store.test"

func TestAddressingStyle(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config")
	text := "[default]\nregion = eu-west-1\n[profile v]\nendpoint_url = http://store.test\ns3 =\n  addressing_style = virtual\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CONFIG_FILE", file)
	for _, tt := range []struct{ profile, variable, address, want string }{
		{"v", "", "s3://k:s@b", "http://b.store.test/"},
		{"v", "", "s3://k:s@a.b", "http://store.test/a.b/"},
		{"v", "", "s3://k:s@b?addressing-style=path", "http://store.test/b/"},
		{"v", "", "s3://k:s@b?endpoint=http://other.test", "http://other.test/b/"},
		{"v", "http://127.0.0.1:1", "s3://k:s@b", "http://127.0.0.1:1/b/"},
		{"default", "http://store.test", "s3://k:s@b", "http://store.test/b/"},
		{"default", "", "s3://k:s@b?endpoint=http://other.test:1&addressing-style=virtual", "http://b.other.test:1/"},
	} {
		t.Setenv("AWS_PROFILE", tt.profile)
		t.Setenv("AWS_ENDPOINT_URL", tt.variable)
		o := options(t, tt.address)
		at, err := New(o).objectStore()
		if err != nil {
			t.Fatal(err)
		}
		if got := at.url(at.region, o.Bucket, request{}); got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}

func TestStoreThatDemandsVirtualHosts(t *testing.T) {
	t.Parallel()
	b := hosted(t, someStore, func(_ http.ResponseWriter, r *http.Request) (int, string) {
		if r.Host != "b.store.test" {
			return http.StatusForbidden, "VirtualHostDomainRequired"
		}
		r.URL.Path = "/b" + r.URL.Path
		return 0, ""
	})
	defer backendtest.MustRelease(t, backendtest.MustAcquire(t, b, lock("j")))
	if list, err := b.Inspect(t.Context()); err != nil || len(list) != 1 {
		t.Errorf("inspect: %+v, %v", list, err)
	}
}

func TestOneWritePerSecond(t *testing.T) {
	t.Parallel()
	var written sync.Map
	b := hosted(t, someStore, func(_ http.ResponseWriter, r *http.Request) (int, string) {
		if r.Method != http.MethodPut {
			return 0, ""
		}
		if last, ok := written.Swap(r.URL.Path, time.Now()); ok && time.Since(last.(time.Time)) < time.Second { // refused ones count too
			return http.StatusTooManyRequests, "TooManyRequests"
		}
		return 0, ""
	})
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, backendtest.NoWait(lock("j"))))
}

func TestArchivedProbe(t *testing.T) {
	t.Parallel()
	b := hosted(t, someStore, func(_ http.ResponseWriter, r *http.Request) (int, string) {
		switch {
		case !strings.HasSuffix(r.URL.Path, probeKey):
			return 0, ""
		case r.Method == http.MethodGet:
			return http.StatusForbidden, "InvalidObjectState"
		}
		return http.StatusPreconditionFailed, "PreconditionFailed"
	})
	backendtest.MustRelease(t, backendtest.MustAcquire(t, b, lock("j")))
}

func TestConditionsAreNotImplemented(t *testing.T) {
	t.Parallel()
	b := hosted(t, someStore, func(_ http.ResponseWriter, r *http.Request) (int, string) {
		if r.Method == http.MethodPut {
			return http.StatusNotImplemented, "NotImplemented"
		}
		return 0, ""
	})
	if _, err := b.Acquire(t.Context(), lock("j")); !errors.Is(err, backend.ErrUnsupported) {
		t.Errorf("%v, want %v", err, backend.ErrUnsupported)
	}
	backendtest.Finds(t, b, time.Minute, backend.Fail, "conditions", "does not implement")
}

func TestFullQuotaIsNoMissingRight(t *testing.T) {
	t.Parallel()
	b := hosted(t, someStore, func(_ http.ResponseWriter, r *http.Request) (int, string) {
		if r.Method == http.MethodPut {
			return http.StatusForbidden, "QuotaExceeded"
		}
		return 0, ""
	})
	_, err := b.SwapPeriod(t.Context(), "j", backend.PeriodRecord{}, []byte("{}"), time.Hour)
	if !errors.Is(err, backend.ErrUnavailable) || errors.Is(err, backend.ErrDenied) {
		t.Errorf("%v, want %v", err, backend.ErrUnavailable)
	}
}

func TestDirectoryBucketIsRefused(t *testing.T) {
	t.Parallel()
	if _, err := New(options(t, "s3://k:s@b--euw1-az1--x-s3")).objectStore(); err == nil || !strings.Contains(err.Error(), "S3 Express") {
		t.Errorf("%v, want a refusal that names S3 Express", err)
	}
}

func TestDoctorWarnsOfRegions(t *testing.T) {
	t.Parallel()
	for host, server := range map[string]string{"t3.storage.dev": "", "fly.storage.tigris.dev": "", "store.test": "Tigris OS"} {
		b := hosted(t, "s3://k:s@b/x?endpoint=http://"+host, func(w http.ResponseWriter, _ *http.Request) (int, string) {
			w.Header().Set("Server", server)
			return 0, ""
		})
		backendtest.Finds(t, b, time.Minute, backend.Warn, "regions", "Tigris")
	}
}
