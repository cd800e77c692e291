package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
)

// imitate starts a server, and writes a kubeconfig for it. It returns the locks there, and the URL of the server.
func imitate(t *testing.T, h http.HandlerFunc) (backend.Backend, string) {
	s := httptest.NewTLSServer(h)
	t.Cleanup(s.Close)
	enterHome(t, s)
	write(t, "config", changed("FIRST", s.URL))
	return use(t, "k8s:///"), s.URL
}

func TestWriteMustBeProven(t *testing.T) {
	for status, want := range map[int]string{http.StatusFound: "redirect", http.StatusOK: "does not show the change"} {
		b, _ := imitate(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				w.Header().Set("Location", r.URL.Path)
				w.WriteHeader(status)
			}
			fmt.Fprint(w, `{"metadata": {"name": "j", "uid": "1", "resourceVersion": "1"}}`)
		})
		if _, err := b.Acquire(t.Context(), backendtest.Impatient(exclusive("j"))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("status %d: %v, want %q", status, err, want)
		}
	}
}

// TestOldServer reads Leases whose time in managedFields is long ago.
func TestOldServer(t *testing.T) {
	for _, tt := range []struct {
		version, holder string
		renewed         time.Duration // ago
		holders         int
	}{
		{"v1.25.0-eks-1", "controller", 0, 0},
		{"v1.24.3", "controller", time.Hour, 1},
		{"", "controller", time.Hour, 1},
		{"v1.9.0", "dlock_t", 0, 1},
		{"v1.24.3", "dlock_t", time.Hour, 0},
	} {
		b, _ := imitate(t, func(w http.ResponseWriter, r *http.Request) {
			l := lease{Spec: spec{Holder: tt.holder, Renewed: time.Now().Add(-tt.renewed).UTC().Format(timeFormat)}}
			l.Metadata.Managed = []struct{ Time time.Time }{{time.Now().Add(-time.Hour)}}
			l.Metadata.Annotations = map[string]string{annotation: `{"name": "j", "holders": [{"token": "t"}]}`}
			json.NewEncoder(w).Encode(map[string]any{leases + "/j": l, "/version": serverVersion{tt.version}}[r.URL.Path])
		})
		if s := backendtest.InspectOne(t, b, "j"); len(s.Holders) != tt.holders {
			t.Errorf("%+v: %+v", tt, s)
		}
	}
}

func TestNewCredentialsComeFromTheSameContext(t *testing.T) {
	var valid atomic.Value
	valid.Store("Bearer s3cret")
	b, address := imitate(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Authorization") {
		case valid.Load():
			w.WriteHeader(http.StatusNotFound)
		case "Bearer other":
			t.Error("the server got the token of another one")
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	backendtest.InspectOne(t, b, "j")
	valid.Store("Bearer new")
	write(t, "config", changed("FIRST", address+"/other", "s3cret", "other"))
	if _, err := b.Inspect(t.Context(), "j"); !backend.Retryable(err) {
		t.Errorf("while the context leads elsewhere: %v", err)
	}
	write(t, "config", changed("FIRST", address, "s3cret", "new", "context: x", "context: other"))
	backendtest.Eventually(t, "the new token is used", func() bool {
		_, err := b.Inspect(t.Context(), "j")
		return err == nil
	})
}
