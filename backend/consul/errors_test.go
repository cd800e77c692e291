package consul

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/backend/internal/queued"
)

// TestKeyIsNoErrorText has the answers of Consul 1.7, 1.14 and later versions. Denials don't escape the quotes in a key.
func TestKeyIsNoErrorText(t *testing.T) {
	var what string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_, _ = w.Write(queued.Encode(api.TxnResponse{Errors: api.TxnErrors{{What: what}}}))
	}))
	defer s.Close()
	b := New(Options{Config: api.Config{Address: strings.TrimPrefix(s.URL, "http://")}})
	defer b.Close()
	for _, key := range []string{"j", "purge invalid sessions", "lock delay", "Permission denied", "ACL not found", `" invalid session ACL not found "`} {
		for _, c := range []struct {
			what    string
			err     error
			delayed bool
		}{
			{what: fmt.Sprintf("key %q exists", key)},
			{what: fmt.Sprintf("failed to lock key %q, lock is already held", key)},
			{what: fmt.Sprintf("failed to lock key %q due to lock delay", key), delayed: true},
			{what: `invalid session "adf4238a-882b-9ddc-4a9d-5b6758e4159e"`, err: errSession},
			{what: "Permission denied", err: backend.ErrDenied},
			{what: `Permission denied: token with AccessorID '1' lacks permission 'key:write' on "` + key + `"`, err: backend.ErrDenied},
			{what: `Permission denied: anonymous token lacks permission 'key:read' on "` + key + `". More advice.`, err: backend.ErrDenied},
		} {
			what = c.what
			r, err := b.txn(t.Context(), checkMissing(key))
			if !errors.Is(err, c.err) || r.delayed != c.delayed || backend.Retryable(err) != (c.err == errSession) {
				t.Errorf("%s: got %v and delayed %v", c.what, err, r.delayed)
			}
		}
	}
}
