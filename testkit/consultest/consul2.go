package consultest

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/api"
)

// AsConsul2 returns the URL of a proxy that adds Consul 2's rule for the keys in a transaction to an older server.
func AsConsul2(t testing.TB, s *Server) string {
	return front(t, s, new(atomic.Bool), func(proxy http.Handler, w http.ResponseWriter, r *http.Request) {
		if slices.ContainsFunc(operationsOf(r), isRefusedByConsul2) {
			http.Error(w, "Invalid key in transaction: invalid key name", http.StatusBadRequest)
			return
		}
		proxy.ServeHTTP(w, r)
	})
}

func isRefusedByConsul2(op *api.KVTxnOp) bool {
	plain, err := url.PathUnescape(op.Key)
	isEscaped := err == nil && plain != op.Key
	return isEscaped && (strings.Contains(plain, " ") || strings.Contains(plain, ".."))
}
