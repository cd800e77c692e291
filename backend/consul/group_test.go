//go:build testall

package consul_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/dlock/dlock/backend"
	"github.com/dlock/dlock/testkit/backendtest"
	"github.com/dlock/dlock/testkit/consultest"
)

// TestEachSharedHolderRenewsTheGroup checks that the session of a group does not depend on the member that created it.
func TestEachSharedHolderRenewsTheGroup(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t)
	var renewed sync.Map // the IDs of sessions
	url := consultest.Observe(t, server, func(r *http.Request) {
		if id, ok := strings.CutPrefix(r.URL.Path, "/v1/session/renew/"); ok {
			renewed.Store(id, true)
		}
	})
	b := open(t, url+"/x", "")
	defer b.Close()

	var holds []backend.Hold
	for range 3 {
		holds = append(holds, backendtest.MustAcquire(t, b, backendtest.Request("j", backendtest.Shared)))
	}
	key, _, err := server.Client().KV().Get("x/j/.lock", nil)
	if err != nil || key == nil {
		t.Fatalf("key %+v, %v", key, err)
	}
	for i, h := range holds {
		renewed.Clear()
		_, err := h.Renew(t.Context())
		if _, ok := renewed.Load(key.Session); !ok || err != nil {
			t.Errorf("member %d has not renewed the session of the group; error: %v", i, err)
		}
		backendtest.MustRelease(t, h)
	}
}
