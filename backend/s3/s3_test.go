package s3

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/rules/record"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/s3test"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	server, n := s3test.Start(t), 0
	backendtest.Finds(t, open(t, server.URL("doctor")), time.Minute, backend.OK, "conditions", "writes race")
	backendtest.Run(t, "dlock", func(t *testing.T) backendtest.Service {
		n++
		opts := options(t, server.URL(fmt.Sprint("test/", n)))
		admin := open(t, server.URL(opts.Prefix+"/dlock"))
		return backendtest.Service{SlowTogether: os.Getenv("DLOCK_TEST_S3") == "seaweedfs", Dial: func(namespace string) backend.Backend {
			o := opts
			o.Namespace = namespace
			return New(o)
		}, DialVia: func(via func(string) string) backend.Backend {
			return New(options(t, strings.Replace(server.URL(opts.Prefix), server.Addr(), via(server.Addr()), 1)))
		}, Wipe: func() {
			for _, key := range []string{admin.key("j"), admin.dir() + probeKey} {
				if _, err := admin.send(t.Context(), request{method: http.MethodDelete, key: key}); err != nil {
					t.Fatal(err)
				}
			}
		}, Newer: func(name string) {
			old, _ := store{admin}.Load(t.Context(), name)
			if _, swapped, err := (store{admin}).Swap(t.Context(), name, old, record.Change{Text: []byte(`{"version":99}`)}); !swapped {
				t.Fatal(err)
			}
		}}
	})
}

func options(t testing.TB, address string) Options {
	t.Helper()
	o, err := ParseURL(address)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// open opens the service of a URL, and closes it after the test.
func open(t testing.TB, address string) *Backend {
	t.Helper()
	b := New(options(t, address))
	t.Cleanup(func() { b.Close() })
	return b
}

func TestParseURL(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]struct{ bucket, prefix, address string }{
		"s3://b":                              {"b", "", "s3://b"},
		"s3://K:s%2F3@my.b-1/a/b/?region=x-1": {"my.b-1", "a/b", "s3://my.b-1/a/b?region=x-1"},
		"s3://b/a?endpoint=http://h:9000/":    {"b", "a", "s3://b/a?endpoint=http%3A//h%3A9000/"},
	} {
		o, err := ParseURL(raw)
		if err != nil || o.Bucket != want.bucket || o.Prefix != want.prefix || o.address() != want.address {
			t.Errorf("%s: %q, %q, %s, %v; want %+v", raw, o.Bucket, o.Prefix, o.address(), err, want)
		}
	}
	for _, raw := range []string{
		"s3://", "s3:///a", "s3://b:80", "s3://B", "s3://a,b", "s3://key@b", "s3://:secret@b", "s3://b/a//b", "s3://b/..", "s3://b/%0A", "s3://b?endpoint=h",
		"s3://b?endpoint=http://u:secret@h", "s3://b?secret=1@h", "s3://b?sse=yes", "s3://b?sse-kms-key-id=a",
	} {
		if _, err := ParseURL(raw); !errors.Is(err, backend.ErrInvalid) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %v", raw, err, backend.ErrInvalid)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	backendtest.URLs(f, schemes, func(raw string) (string, error) {
		o, err := ParseURL(raw)
		return o.address(), err
	})
}

// TestAddress checks where the requests go.
func TestAddress(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"s3://k:s@b/p?region=eu-west-1":      "https://b.s3.eu-west-1.amazonaws.com/p/j%252F.lock",
		"s3://k:s@b/p?region=cn-north-1":     "https://b.s3.cn-north-1.amazonaws.com.cn/p/j%252F.lock",
		"s3://k:s@b/p?region=eusc-de-east-1": "https://b.s3.eusc-de-east-1.amazonaws.eu/p/j%252F.lock",
		"s3://k:s@a.b/p?region=eu-west-1":    "https://s3.eu-west-1.amazonaws.com/a.b/p/j%252F.lock",
		"s3://k:s@b/p?endpoint=http://h:1/x": "http://h:1/x/b/p/j%252F.lock",
	} {
		b := New(options(t, address))
		s, err := b.objectStore()
		if err != nil {
			t.Fatal(err)
		}
		if got := s.url(s.region, b.opts.Bucket, request{key: b.key("j/")}); got != want {
			t.Errorf("%s: %s, want %s", address, got, want)
		}
	}
}

// lock returns a request for a lock that no slow machine loses.
func lock(name string) backend.Request {
	req := backendtest.Request(name, backendtest.Exclusive)
	req.TTL = 10 * time.Minute
	return req
}
